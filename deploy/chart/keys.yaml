# Every key that the values may have: ours, and what to say to whoever installs with the old values of one of Kube-OVN's charts.
#
#   ours                       as values.yaml and values.schema.json say; everything below it is theirs
#   {use: KEY, only: VALUE}    accepted while it says the same as KEY does, or is VALUE, the default of both charts; else KEY is named
#   {only: VALUE, else: TEXT}  accepted while it is VALUE or empty, for so it always is here; else refused with TEXT (not served yet)
#   also: [VALUE, …]           beside `only`: defaults of earlier releases, which are accepted too
#   "*": any                   other keys of the section are not this chart's
#   idle                       has no effect: accepted, and listed after the installation
#   {idle: TEXT, only: VALUE}  the same, with TEXT beside it; while it is VALUE nothing is said
namespace: ours
MASTER_NODES: ours
MASTER_NODES_LABEL: ours
nodes:
  nodeSelector: ours
  tolerations: ours
  affinity: ours
certificates:
  databases: ours
OVN_CENTRAL_MODE: {only: cluster, else: OVN's databases are files on the nodes of MASTER_NODES; one node is enough}
installMode: {only: full}
OPENVSWITCH_DIR: ours
OVN_DIR: ours
OVN_IPSEC_KEY_DIR: idle
DISABLE_MODULES_MANAGEMENT: ours
nameOverride: idle
fullnameOverride: idle
kube-ovn: &wrapped {only: {}, else: this is the section of a chart that contains Kube-OVN's. Move its keys to the top level}
kube-ovn-v2: *wrapped
replicaCount: {idle: one member of ovn-central runs on each node of MASTER_NODES or MASTER_NODES_LABEL}
restart_ovs: {idle: an upgrade replaces the Pods of ovs-ovn without a hook, only: false}
imagePullSecrets: {use: global.registry.imagePullSecrets}
DPDK: {only: false}
DPDK_VERSION: idle
HYBRID_DPDK: {only: false}
HUGEPAGE_SIZE_TYPE: idle
HUGEPAGES: idle
DPDK_IMAGE_TAG: idle
DPDK_CPU: idle
DPDK_MEMORY: idle
global:
  "*": any
  registry: ours
  images:
    "*": any
    kubeovn:
      repository: ours
      tag: ours
      vpcRepository: &one-image {idle: all Pods use one image}
      dpdkRepository: idle
      support_arm: idle
      thirdparty: idle
    natgateway: *one-image
image: ours
tenants: ours
migration: ours
config: ours
packages: ours
manifests: ours
admission: ours
workloads: ours
annotationDomains: ours
monitoring: ours
cleanup: ours
dev: ours
externalOvnCentral:
  endpoint: {only: ""}
  nbEndpoint: {only: ""}
  sbEndpoint: {only: ""}
  nbPort: idle
  sbPort: idle
networking:
  NET_STACK: ours
  ENABLE_SSL: ours
  IFACE: ours
  DATAPATH_TYPE: ours
  MTU: ours
  TUNNEL_TYPE: ours
  NETWORK_TYPE: ours
  vlan:
    VLAN_INTERFACE_NAME: ours
    PROVIDER_NAME: ours
    VLAN_NAME: ours
    VLAN_ID: ours
    # v2
    interfaceName: {use: networking.vlan.VLAN_INTERFACE_NAME}
    providerName: {use: networking.vlan.PROVIDER_NAME, only: provider}
    name: {use: networking.vlan.VLAN_NAME, only: ovn-vlan}
    id: {use: networking.vlan.VLAN_ID, only: "100"}
  EXCHANGE_LINK_NAME: ours
  PROBE_INTERVAL: ours
  OVN_SB_PROBE_INTERVAL: ours
  OVN_NORTHD_PROBE_INTERVAL: ours
  OVN_NORTHD_N_THREADS: ours
  OVN_MONITOR_ALL: ours
  OVN_REMOTE_PROBE_INTERVAL: ours
  OVN_REMOTE_OPENFLOW_INTERVAL: ours
  ELECTION_TIMER: ours
  CLUSTER_NAME: ours
  EXCLUDE_IPS: ours
  DEFAULT_SUBNET: ours
  DEFAULT_VPC: ours
  NODE_SUBNET: ours
  TLS_MIN_VERSION: &tls-min {idle: TLS 1.2 and 1.3 are always accepted, only: TLS12}
  TLS_MAX_VERSION: &tls-max {only: "", also: [TLS13], else: TLS 1.3 cannot be turned off}
  TLS_CIPHER_SUITES: {only: []}
  TLS_CURVE_PREFERENCES: &tls-groups {idle: the default groups of OpenSSL apply}
  KUBE_OVN_TLS_ROTATION_INTERVAL: idle
  DPDK_TUNNEL_IFACE: idle
  POD_NIC_TYPE: {only: veth-pair}
  ENABLE_EIP_SNAT: &eip-snat {idle: the annotations eip and snat work while the plugin nat is enabled, only: true}
  POD_DEFAULT_FIP_TYPE: {only: "", else: no Pod gets an external address by default. Create an OvnFip or an IptablesFIPRule for it}
  EXTERNAL_GATEWAY_CONFIG_NS: {only: ""}
  EXTERNAL_GATEWAY_SWITCH: ours
  ENABLE_ECMP: ours
  ENABLE_METRICS: {only: true, else: "metrics are always served, at the port of each probe"}
  NODE_LOCAL_DNS_IP: ours
  SKIP_CONNTRACK_DST_CIDRS: {only: ""}
  OVN_LEADER_PROBE_INTERVAL: idle
  GATEWAY_NETFILTER_MODE: idle
  GATEWAY_NETFILTER_DETECT_TIMEOUT: idle
  KUBE_PROXY_MODE_ENDPOINT: idle
  ENABLE_COMPACT: idle
  # v2
  stack: {use: networking.NET_STACK}
  pods:
    subnetName: {use: networking.DEFAULT_SUBNET, only: ovn-default}
    cidr:
      v4: {use: ipv4.POD_CIDR}
      v6: {use: ipv6.POD_CIDR}
    gateways:
      v4: {use: ipv4.POD_GATEWAY, only: 10.16.0.1}
      v6: {use: ipv6.POD_GATEWAY, only: "fd00:10:16::1"}
    enableGatewayChecks: &gateway-check {idle: a gateway on a VLAN is checked unless its Subnet has spec.disableGatewayCheck, only: true}
    enableLogicalGateways: {use: func.LOGICAL_GATEWAY, only: false}
    mtu: {use: networking.MTU, only: 0}
  services:
    cidr:
      v4: {use: ipv4.SVC_CIDR}
      v6: {use: ipv6.SVC_CIDR}
  join:
    subnetName: {use: networking.NODE_SUBNET, only: join}
    cidr:
      v4: {use: ipv4.JOIN_CIDR}
      v6: {use: ipv6.JOIN_CIDR}
  defaultVpcName: {use: networking.DEFAULT_VPC, only: ovn-cluster}
  enableSsl: {use: networking.ENABLE_SSL, only: false}
  tlsMinVersion: *tls-min
  tlsMaxVersion: *tls-max
  tlsCipherSuites: {only: []}
  tlsCurvePreferences: *tls-groups
  maxMtu: {only: 0, else: 'use networking.MTU, and set this to 0'}
  kubeOvnTlsRotationInterval: idle
  networkType: {use: networking.NETWORK_TYPE, only: geneve}
  tunnelType: {use: networking.TUNNEL_TYPE}
  excludeIps: {use: networking.EXCLUDE_IPS}
  podNicType: {only: veth-pair}
  enableEipSnat: *eip-snat
  externalGatewayConfigNs: {only: ""}
  externalGatewaySwitch: {use: networking.EXTERNAL_GATEWAY_SWITCH}
  nodeLocalDnsIp: {use: networking.NODE_LOCAL_DNS_IP}
  skipConntrackDstCidrs: {only: ""}
  enableMetrics: {only: true, else: "metrics are always served, at the port of each probe"}
  exchangeLinkName: {use: networking.EXCHANGE_LINK_NAME, only: false}
  enableEcmp: {use: networking.ENABLE_ECMP, only: false}
  enableCompact: idle
func:
  ENABLE_BIND_LOCAL_IP: ours
  NP_ENFORCEMENT: ours
  ENABLE_LB: ours
  ENABLE_NP: ours
  ENABLE_EIP_SNAT: *eip-snat
  ENABLE_EXTERNAL_VPC: ours
  HW_OFFLOAD: {only: false}
  ENABLE_LB_SVC: &lb-svc {idle: the plugin loadbalancer gives addresses to Services that ask for one, only: false}
  ENABLE_GW_NFTABLE_LB_SVC: &gateway-services {only: false, else: 'NAT gateways do not serve Services, OVN does (plugins/loadbalancer/README.md)'}
  ENABLE_GW_NFTABLE_SVC_CLUSTER_IP: *gateway-services
  ENABLE_KEEP_VM_IP: &keep-vm-ip {idle: virtual machines always keep their addresses, only: true}
  LS_DNAT_MOD_DL_DST: idle
  LS_CT_SKIP_DST_LPORT_IPS: idle
  CHECK_GATEWAY: *gateway-check
  LOGICAL_GATEWAY: ours
  SECURE_SERVING: ours
  U2O_INTERCONNECTION: ours
  ENABLE_TPROXY: &tproxy {only: false, else: probes reach the Pods of all Vpcs without it (plugins/vpcnode/README.md). Leave this out}
  ENABLE_IC: ours
  ENABLE_NAT_GW: &nat-gw {idle: NAT gateways work unless config.morePlugins.natgateway is null, only: true}
  ENABLE_OVN_IPSEC: &ipsec {only: false, else: "there is no IPsec here. The plugin encryption protects the same traffic with WireGuard, which has other ciphers and ports and is not FIPS-approved. If that suits you, leave this out and set config.morePlugins.encryption.mode=strict; for a cluster with Pods see plugins/encryption/README.md"}
  ENABLE_ANP: &anp {idle: AdminNetworkPolicies are enforced whenever their CRDs are installed, only: true}
  ENABLE_DNS_NAME_RESOLVER: &resolver {idle: domain names in policies are looked up unless config.morePlugins.acl.dns is false, only: true}
  SET_VXLAN_TX_OFF: {only: false}
  SET_GENEVE_TX_OFF: &geneve-offload {idle: the offloads of the Geneve device are left as they are, only: false}
  ENCAP_CHECKSUM: {only: true}
  HOST_TUNNEL_SRC: {only: false}
  ENABLE_TUNNEL_NOTRACK: idle
  ENABLE_NM_HELPER: idle
  ENABLE_RECOMPUTE: idle
  MAC_LEARNING_FALLBACK: idle
  ENABLE_KUBECTL_KO_AGENT: &ko-agent {idle: kubectl ko needs no agent of its own, only: false}
  OVSDB_CON_TIMEOUT: idle
  OVSDB_INACTIVITY_TIMEOUT: idle
  ENABLE_LIVE_MIGRATION_OPTIMIZE: &migration {idle: a port is always bound to both nodes during a migration, only: true}
  ENABLE_OVN_LB_PREFER_LOCAL: ours
ipv4: &networks
  POD_CIDR: ours
  POD_GATEWAY: ours
  SVC_CIDR: ours
  JOIN_CIDR: ours
  PINGER_EXTERNAL_ADDRESS: {idle: use config.morePlugins.pinger.externalAddress}
  PINGER_EXTERNAL_DOMAIN: {idle: use config.morePlugins.pinger.externalDns}
ipv6: *networks
dual_stack: *networks
aclSampling:
  enabled: {only: false}
  setID: idle
  localGroupID: idle
  appIDNew: idle
  appIDEstablished: idle
  collectorIDAllow: idle
  collectorIDDefaultDeny: idle
  allowProbabilityPercent: idle
  defaultDenyProbabilityPercent: idle
ipsec: idle
performance: idle
debug:
  ENABLE_MIRROR: ours
  MIRROR_IFACE: ours
cni_conf:
  CNI_CONF_DIR: ours
  CNI_BIN_DIR: ours
  ASK_RUNTIME: ours
  CNI_CONFIG_PRIORITY: ours
  MOUNT_CNI_CONF_DIR: {use: cni_conf.CNI_CONF_DIR, only: /etc/cni/net.d}
  CHECK_GATEWAY: *gateway-check
  LOGICAL_GATEWAY: {use: func.LOGICAL_GATEWAY, only: false}
  CNI_CONF_FILE: &conf-file {idle: the agent writes the CNI configuration itself, only: /kube-ovn/01-kube-ovn.conflist}
  INSTALL_CNI_PLUGINS: &cni-plugins {idle: a reference plugin is installed unless the node has its own, only: true}
  LOCAL_BIN_DIR: idle
  MOUNT_LOCAL_BIN_DIR: &local-bin {idle: "kubectl ko is not copied to nodes, see docs/kubectl-ko.md", only: false}
  NON_PRIMARY_CNI: ours
kubelet_conf: &kubelet {idle: nothing here uses the kubelet's folder}
log_conf:
  LOG_DIR: ours
ovn-central:
  extraRelays: ours
  requests: ours
  limits: ours
  logLevel: ours
  tolerations: {idle: every taint is tolerated}
  nodeSelector: {only: {kubernetes.io/os: linux}, else: use MASTER_NODES or MASTER_NODES_LABEL}
  hcp:
    enabled: {only: false}
    namespace: idle
    replicas: idle
    nbAddress: idle
    sbAddress: idle
    service: idle
    storage: idle
  storage: idle
  service: idle
ovs-ovn:
  requests: ours
  limits: ours
  logLevel: ours
  updateStrategy: ours
  privileged: ours
kube-ovn-controller:
  logLevel: ours
  replicas: ours
  requests: ours
  limits: ours
  leaderElection: idle
kube-ovn-cni:
  logLevel: ours
  maxUnavailable: ours
  requests: ours
  limits: ours
kube-ovn-pinger:
  requests: ours
  limits: ours
kube-ovn-monitor:
  replicas: {idle: one runs beside each member of ovn-central, only: 1}
  requests: ours
  limits: ours

# v2
clusterDomain: idle
serviceAccount: idle
masterNodes: {only: [], else: "use MASTER_NODES, the addresses comma separated"}
masterNodesLabels: {only: {kube-ovn/role: master}, else: "use MASTER_NODES_LABEL, such as kube-ovn/role=master"}
extraObjects: {only: [], else: apply them yourself}
features:
  enableLoadbalancer: {use: func.ENABLE_LB, only: true}
  enableNetworkPolicies: {use: func.ENABLE_NP, only: true}
  enableExternalVpcs: {use: func.ENABLE_EXTERNAL_VPC, only: false}
  enableHardwareOffload: {only: false}
  enableLoadbalancerService: *lb-svc
  enableGwNftableLoadbalancerService: *gateway-services
  enableGwNftableServiceClusterIp: *gateway-services
  enableKeepVmIps: *keep-vm-ip
  enableSecureServing: {use: func.SECURE_SERVING, only: false}
  enableU2OInterconnections: {use: func.U2O_INTERCONNECTION, only: false}
  enableTproxy: *tproxy
  enableOvnInterconnections: {use: func.ENABLE_IC, only: false}
  enableNatGateways: *nat-gw
  enableOvnIpsec: *ipsec
  enableLiveMigrationOptimization: *migration
  enableHostTunnelSrc: {only: false}
  enableEncapChecksum: {only: true}
  enableTunnelNotrack: idle
  enableNmHelper: idle
  enableRecompute: idle
  enableMacLearningFallback: idle
  enableKubectlKoAgent: *ko-agent
  ENABLE_BIND_LOCAL_IP: {use: func.ENABLE_BIND_LOCAL_IP}
  LS_DNAT_MOD_DL_DST: idle
  LS_CT_SKIP_DST_LPORT_IPS: idle
  ENABLE_ANP: *anp
  ENABLE_DNS_NAME_RESOLVER: *resolver
  SET_VXLAN_TX_OFF: {only: false}
  SET_GENEVE_TX_OFF: *geneve-offload
  OVSDB_CON_TIMEOUT: idle
  OVSDB_INACTIVITY_TIMEOUT: idle
  ENABLE_OVN_LB_PREFER_LOCAL: {use: func.ENABLE_OVN_LB_PREFER_LOCAL, only: false}
cni:
  configDirectory: {use: cni_conf.CNI_CONF_DIR}
  mountConfigDirectory: {use: cni_conf.CNI_CONF_DIR, only: /etc/cni/net.d}
  binaryDirectory: {use: cni_conf.CNI_BIN_DIR}
  localConfigFile: *conf-file
  installCNIPlugins: *cni-plugins
  toolingDirectory: idle
  mountToolingDirectory: *local-bin
  configPriority: {use: cni_conf.CNI_CONFIG_PRIORITY, only: "01"}
  nonPrimaryCNI: {use: cni_conf.NON_PRIMARY_CNI, only: false}
validatingWebhook:
  <<: &component
    image: *one-image
    annotations: {only: {}}
    labels: {only: {}}
    podAnnotations: {only: {}}
    podLabels: {only: {}}
    extraEnv: {only: []}
    affinity: {only: {}}
    nodeAffinity: idle
    nodeSelector: idle
    metrics: idle
    serviceMonitor:
      enabled: {only: false, else: "use monitoring.discovery: ServiceMonitor"}
  enabled: ours
  tolerations: idle
  certificate: {idle: the webhook needs no cert-manager}
natGw:
  namePrefix: {only: vpc-nat-gw, else: set natGwNamePrefix in the ConfigMap ovn-vpc-nat-config}
  image: *one-image
  bgpSpeaker: {idle: the speaker of a NAT gateway needs no image or network of its own}
networkPolicies:
  enforcement: {use: func.NP_ENFORCEMENT, only: standard}
apiNad:
  enabled: {only: false}
  name: idle
  provider: idle
  subnet: idle
ovsOvn:
  <<: *component
  resources:
    only: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: "2", memory: 1000Mi, ephemeral-storage: 1Gi}}
    also: [{requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: "2", memory: 1000Mi}}]
    else: use ovs-ovn.requests and ovs-ovn.limits
  affinity: &affinity {use: nodes.affinity}
  nodeSelector: {use: nodes.nodeSelector, only: {kubernetes.io/os: linux}}
  strategy: {use: ovs-ovn.updateStrategy}
  updateStrategy: {use: ovs-ovn.updateStrategy, only: {type: RollingUpdate, maxSurge: 1, maxUnavailable: 0}}
  disableModulesManagement: {use: DISABLE_MODULES_MANAGEMENT, only: false}
  ovsDirectory: {use: OPENVSWITCH_DIR}
  ovsIpsecKeysDirectory: idle
  ovnDirectory: {use: OVN_DIR}
  upgrade: idle
  ovnRemoteProbeInterval: {use: networking.OVN_REMOTE_PROBE_INTERVAL}
  ovnRemoteOpenflowInterval: {use: networking.OVN_REMOTE_OPENFLOW_INTERVAL}
  probeInterval: {use: networking.PROBE_INTERVAL}
  dpdkHybrid:
    enabled: {only: false}
    image: idle
    tag: idle
    affinity: idle
    nodeSelector: idle
    resources: idle
central:
  <<: *component
  labels: {only: {}, also: [{app: kube-ovn-central}]}
  nodeAffinity: &on-masters
    preferredDuringSchedulingIgnoredDuringExecution: &masters {only: [], else: these Pods run on the nodes of MASTER_NODES or MASTER_NODES_LABEL}
    requiredDuringSchedulingIgnoredDuringExecution: *masters
  resources:
    only: {requests: {cpu: 300m, memory: 200Mi}, limits: {cpu: "3", memory: 4Gi, ephemeral-storage: 1Gi}}
    also: [{requests: {cpu: 300m, memory: 200Mi}, limits: {cpu: "3", memory: 4Gi}}]
    else: use ovn-central.requests and ovn-central.limits
  hcp:
    enabled: {only: false}
    namespace: idle
    replicas: idle
    nbAddress: idle
    sbAddress: idle
    service: idle
    storage: idle
  ovnNorthdProbeInterval: {use: networking.OVN_NORTHD_PROBE_INTERVAL}
  ovnNorthdNThreads: {use: networking.OVN_NORTHD_N_THREADS}
  ovnLeaderProbeInterval: idle
  tolerations: {idle: every taint is tolerated}
controller:
  <<: *component
  labels: {only: {}, also: [{app: kube-ovn-controller}]}
  nodeAffinity: *on-masters
  metrics: {only: {port: 10660}, else: the port is always 10660}
  resources:
    only: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 1000m, memory: 1Gi, ephemeral-storage: 1Gi}}
    also: [{requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 1000m, memory: 1Gi}}]
    else: use requests and limits of kube-ovn-controller
  leaderElection: idle
  tolerations: idle
agent:
  <<: *component
  resources:
    only: {requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 1000m, memory: 1Gi, ephemeral-storage: 1Gi}}
    also: [{requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 1000m, memory: 1Gi}}]
    else: use requests and limits of kube-ovn-cni
  affinity: *affinity
  nodeSelector: {idle: use nodes.nodeSelector, only: {kubernetes.io/os: linux}}
  labels: {only: {}, also: [{app: kube-ovn-cni}]}
  metrics: {only: {port: 10665}, else: the port is always 10665}
  interface: {use: networking.IFACE}
  dpdkTunnelInterface: idle
  gatewayNetfilterMode: idle
  gatewayNetfilterDetectTimeout: idle
  kubeProxyModeEndpoint: idle
  mirroring:
    enabled: {use: debug.ENABLE_MIRROR}
    interface: {use: debug.MIRROR_IFACE}
ic: {idle: use workloads.interconnect}
pinger: {idle: the pinger runs with config.morePlugins.pinger}
monitor:
  <<: *component
  labels: {only: {}, also: [{app: kube-ovn-monitor}]}
  nodeAffinity: *on-masters
  metrics: {only: {port: 10661}, else: the port is always 10661}
  tolerations: idle
  replicas: {idle: one runs beside each member of ovn-central, only: 1}
  resources:
    only: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 200m, memory: 200Mi, ephemeral-storage: 1Gi}}
    also: [{requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 200m, memory: 200Mi}}]
    else: use kube-ovn-monitor.requests and kube-ovn-monitor.limits
bgpSpeaker:
  <<: *component
  enabled: {only: false, else: "add speaker to config.plugins, with its flags as keys"}
  args: idle
  configMap: idle
  configMapMountPath: idle
  resources: idle
prometheusRule:
  <<: *component
  enabled: ours
  namespace: ours
  additionalGroups: ours
  labels: {use: monitoring.labels}
grafanaDashboards:
  <<: *component
  enabled: ours
  namespace: ours
  datasource: idle
  labels: ours
kubelet: *kubelet
logging:
  directory: {use: log_conf.LOG_DIR}
