# Every key that the values may have: ours, and what to say to whoever installs with the old values of one of Kube-OVN's charts.
#
#   ours                       as values.yaml and values.schema.json say; everything below it is theirs
#   {use: KEY, only: VALUE}    accepted while it says the same as KEY does, or is VALUE, the default of both charts; else KEY is named
#   {only: VALUE, else: TEXT}  accepted while it is VALUE or empty, for so it always is here; else refused with TEXT (not served yet)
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
HYBRID_DPDK: {only: false}
HUGEPAGE_SIZE_TYPE: idle
HUGEPAGES: idle
DPDK_IMAGE_TAG: idle
DPDK_CPU: idle
DPDK_MEMORY: idle
global: ours
image: ours
tenants: ours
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
  OVN_REMOTE_PROBE_INTERVAL: ours
  OVN_REMOTE_OPENFLOW_INTERVAL: ours
  ELECTION_TIMER: ours
  CLUSTER_NAME: ours
  EXCLUDE_IPS: ours
  DEFAULT_SUBNET: ours
  DEFAULT_VPC: ours
  NODE_SUBNET: ours
  TLS_MIN_VERSION: {only: "", else: TLS 1.2 and 1.3 are spoken, and no choice is served yet}
  TLS_MAX_VERSION: {only: "", else: TLS 1.2 and 1.3 are spoken, and no choice is served yet}
  TLS_CIPHER_SUITES: {only: []}
  KUBE_OVN_TLS_ROTATION_INTERVAL: idle
  DPDK_TUNNEL_IFACE: idle
  POD_NIC_TYPE: {only: veth-pair}
  ENABLE_EIP_SNAT: idle
  EXTERNAL_GATEWAY_CONFIG_NS: {only: ""}
  EXTERNAL_GATEWAY_SWITCH: ours
  ENABLE_ECMP: {only: false}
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
    enableGatewayChecks: idle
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
  tlsMinVersion: {only: "", else: TLS 1.2 and 1.3 are spoken, and no choice is served yet}
  tlsMaxVersion: {only: "", else: TLS 1.2 and 1.3 are spoken, and no choice is served yet}
  tlsCipherSuites: {only: []}
  kubeOvnTlsRotationInterval: idle
  networkType: {use: networking.NETWORK_TYPE, only: geneve}
  tunnelType: {use: networking.TUNNEL_TYPE}
  excludeIps: {use: networking.EXCLUDE_IPS}
  podNicType: {only: veth-pair}
  enableEipSnat: idle
  externalGatewayConfigNs: {only: ""}
  externalGatewaySwitch: {use: networking.EXTERNAL_GATEWAY_SWITCH}
  nodeLocalDnsIp: {use: networking.NODE_LOCAL_DNS_IP}
  skipConntrackDstCidrs: {only: ""}
  enableMetrics: {only: true, else: "metrics are always served, at the port of each probe"}
  exchangeLinkName: {use: networking.EXCHANGE_LINK_NAME, only: false}
  enableEcmp: {only: false}
  enableCompact: idle
func:
  ENABLE_BIND_LOCAL_IP: ours
  NP_ENFORCEMENT: ours
  ENABLE_LB: ours
  ENABLE_NP: ours
  ENABLE_EXTERNAL_VPC: {only: false}
  HW_OFFLOAD: {only: false}
  ENABLE_LB_SVC: {idle: the plugin loadbalancer gives addresses to Services that ask for one, only: false}
  ENABLE_KEEP_VM_IP: idle
  LS_DNAT_MOD_DL_DST: idle
  LS_CT_SKIP_DST_LPORT_IPS: idle
  CHECK_GATEWAY: idle
  LOGICAL_GATEWAY: ours
  SECURE_SERVING: ours
  U2O_INTERCONNECTION: ours
  ENABLE_TPROXY: {only: false}
  ENABLE_IC: ours
  ENABLE_NAT_GW: idle
  ENABLE_OVN_IPSEC: &ipsec {only: false, else: "there is no IPsec here. The plugin encryption protects the same traffic with WireGuard, which has other ciphers and ports and is not FIPS-approved. If that suits you, leave this out and set config.morePlugins.encryption.mode=strict; for a cluster with Pods see plugins/encryption/README.md"}
  ENABLE_ANP: idle
  ENABLE_DNS_NAME_RESOLVER: idle
  SET_VXLAN_TX_OFF: {only: false}
  HOST_TUNNEL_SRC: {only: false}
  OVSDB_CON_TIMEOUT: idle
  OVSDB_INACTIVITY_TIMEOUT: idle
  ENABLE_LIVE_MIGRATION_OPTIMIZE: idle
  ENABLE_OVN_LB_PREFER_LOCAL: &prefer-local
    only: false
    else: it needs Kube-OVN's patches of OVN. MetalLB works without it, but Pods on a VLAN then see a node's address instead of the client's (docs/metallb.md)
ipv4: &networks
  POD_CIDR: ours
  POD_GATEWAY: ours
  SVC_CIDR: ours
  JOIN_CIDR: ours
  PINGER_EXTERNAL_ADDRESS: idle
  PINGER_EXTERNAL_DOMAIN: idle
ipv6: *networks
dual_stack: *networks
aclSampling:
  enabled: {only: false}
  setID: idle
  localGroupID: idle
performance: idle
debug:
  ENABLE_MIRROR: ours
  MIRROR_IFACE: ours
cni_conf:
  CNI_CONF_DIR: ours
  CNI_BIN_DIR: ours
  ASK_RUNTIME: ours
  CNI_CONFIG_PRIORITY: ours
  MOUNT_CNI_CONF_DIR: {use: cni_conf.CNI_CONF_DIR}
  CNI_CONF_FILE: idle
  LOCAL_BIN_DIR: idle
  MOUNT_LOCAL_BIN_DIR: idle
  NON_PRIMARY_CNI: ours
kubelet_conf: &kubelet {idle: nothing here uses the kubelet's folder}
log_conf:
  LOG_DIR: ours
ovn-central:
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
masterNodes: {only: [], else: "use MASTER_NODES, the addresses comma separated"}
masterNodesLabels: {only: {kube-ovn/role: master}, else: "use MASTER_NODES_LABEL, such as kube-ovn/role=master"}
extraObjects: {only: [], else: apply them yourself}
features:
  enableLoadbalancer: {use: func.ENABLE_LB, only: true}
  enableNetworkPolicies: {use: func.ENABLE_NP, only: true}
  enableExternalVpcs: {only: false}
  enableHardwareOffload: {only: false}
  enableLoadbalancerService: {only: false}
  enableKeepVmIps: idle
  enableSecureServing: {use: func.SECURE_SERVING, only: false}
  enableU2OInterconnections: {use: func.U2O_INTERCONNECTION, only: false}
  enableTproxy: {only: false}
  enableOvnInterconnections: {use: func.ENABLE_IC, only: false}
  enableNatGateways: idle
  enableOvnIpsec: *ipsec
  enableLiveMigrationOptimization: idle
  enableHostTunnelSrc: {only: false}
  ENABLE_BIND_LOCAL_IP: {use: func.ENABLE_BIND_LOCAL_IP}
  LS_DNAT_MOD_DL_DST: idle
  LS_CT_SKIP_DST_LPORT_IPS: idle
  ENABLE_ANP: idle
  ENABLE_DNS_NAME_RESOLVER: idle
  SET_VXLAN_TX_OFF: {only: false}
  OVSDB_CON_TIMEOUT: idle
  OVSDB_INACTIVITY_TIMEOUT: idle
  ENABLE_OVN_LB_PREFER_LOCAL: *prefer-local
cni:
  configDirectory: {use: cni_conf.CNI_CONF_DIR}
  mountConfigDirectory: {use: cni_conf.CNI_CONF_DIR}
  binaryDirectory: {use: cni_conf.CNI_BIN_DIR}
  localConfigFile: idle
  toolingDirectory: idle
  mountToolingDirectory: idle
  configPriority: {use: cni_conf.CNI_CONFIG_PRIORITY, only: "01"}
  nonPrimaryCNI: {use: cni_conf.NON_PRIMARY_CNI, only: false}
validatingWebhook:
  <<: &component
    image: idle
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
natGw: idle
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
    else: use ovs-ovn.requests and ovs-ovn.limits
  affinity: &affinity {use: nodes.affinity}
  nodeSelector: &selector {idle: use nodes.nodeSelector, only: {kubernetes.io/os: linux}}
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
  resources:
    only: {requests: {cpu: 300m, memory: 200Mi}, limits: {cpu: "3", memory: 4Gi, ephemeral-storage: 1Gi}}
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
controller:
  <<: *component
  resources:
    only: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 1000m, memory: 1Gi, ephemeral-storage: 1Gi}}
    else: use requests and limits of kube-ovn-controller
  leaderElection: idle
agent:
  <<: *component
  resources:
    only: {requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 1000m, memory: 1Gi, ephemeral-storage: 1Gi}}
    else: use requests and limits of kube-ovn-cni
  affinity: *affinity
  nodeSelector: *selector
  interface: {use: networking.IFACE}
  dpdkTunnelInterface: idle
  mirroring:
    enabled: {use: debug.ENABLE_MIRROR}
    interface: {use: debug.MIRROR_IFACE}
ic: idle
pinger: idle
monitor:
  <<: *component
  replicas: {idle: one runs beside each member of ovn-central, only: 1}
  resources:
    only: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 200m, memory: 200Mi, ephemeral-storage: 1Gi}}
    else: use kube-ovn-monitor.requests and kube-ovn-monitor.limits
bgpSpeaker:
  <<: *component
  enabled: {only: false, else: "add speaker to config.plugins, with its flags as keys"}
  args: idle
  resources: idle
prometheusRule:
  <<: *component
  enabled: ours
  namespace: ours
  additionalGroups: ours
grafanaDashboards:
  <<: *component
  enabled: ours
  namespace: ours
  datasource: idle
  labels: ours
kubelet: *kubelet
logging:
  directory: {use: log_conf.LOG_DIR}
