# What Kube-OVN's two charts have in their values.yaml, release 1.17.6.
kube-ovn:
  namespace: kube-system
  MASTER_NODES: ''
  MASTER_NODES_LABEL: kube-ovn/role=master
  OVN_CENTRAL_MODE: cluster
  installMode: full
  OPENVSWITCH_DIR: /etc/origin/openvswitch
  OVN_IPSEC_KEY_DIR: /etc/origin/ovs_ipsec_keys
  OVN_DIR: /etc/origin/ovn
  DISABLE_MODULES_MANAGEMENT: false
  nameOverride: ''
  fullnameOverride: ''
  HYBRID_DPDK: false
  HUGEPAGE_SIZE_TYPE: hugepages-2Mi
  HUGEPAGES: 1Gi
  DPDK_IMAGE_TAG: v1.17.6-dpdk
  DPDK_CPU: 1000m
  DPDK_MEMORY: 2Gi
  global:
    {registry: {address: docker.io/kubeovn, imagePullSecrets: []}, images: {kubeovn: {repository: kube-ovn, tag: v1.17.6}, natgateway:
    {repository: vpc-nat-gateway, tag: v1.17.6}}}
  image: {pullPolicy: IfNotPresent}
  externalOvnCentral: {nbEndpoint: '', sbEndpoint: '', nbPort: 6641, sbPort: 6642}
  networking:
    {NET_STACK: ipv4, ENABLE_SSL: false, TLS_MIN_VERSION: TLS13, TLS_MAX_VERSION: TLS13, TLS_CIPHER_SUITES: [], TLS_CURVE_PREFERENCES:
    [X25519MLKEM768], KUBE_OVN_TLS_ROTATION_INTERVAL: 8760h, NETWORK_TYPE: geneve, TUNNEL_TYPE: geneve, IFACE: '', DPDK_TUNNEL_IFACE:
    br-phy, EXCLUDE_IPS: '', POD_NIC_TYPE: veth-pair, vlan: {PROVIDER_NAME: provider, VLAN_INTERFACE_NAME: '', VLAN_NAME: ovn-vlan,
    VLAN_ID: '100'}, EXCHANGE_LINK_NAME: false, ENABLE_EIP_SNAT: true, EXTERNAL_GATEWAY_CONFIG_NS: '', EXTERNAL_GATEWAY_SWITCH: '',
    DEFAULT_SUBNET: ovn-default, DEFAULT_VPC: ovn-cluster, NODE_SUBNET: join, ENABLE_ECMP: false, ENABLE_METRICS: true,
    GATEWAY_NETFILTER_MODE: '', KUBE_PROXY_MODE_ENDPOINT: '', GATEWAY_NETFILTER_DETECT_TIMEOUT: '', NODE_LOCAL_DNS_IP: '',
    SKIP_CONNTRACK_DST_CIDRS: '', PROBE_INTERVAL: 180000, OVN_NORTHD_PROBE_INTERVAL: 5000, OVN_LEADER_PROBE_INTERVAL: 5,
    OVN_REMOTE_PROBE_INTERVAL: 10000, OVN_REMOTE_OPENFLOW_INTERVAL: 180, OVN_NORTHD_N_THREADS: 1, ENABLE_COMPACT: false}
  func:
    {ENABLE_LB: true, ENABLE_NP: true, NP_ENFORCEMENT: standard, ENABLE_EXTERNAL_VPC: false, HW_OFFLOAD: false, ENABLE_LB_SVC: false,
    ENABLE_GW_NFTABLE_LB_SVC: false, ENABLE_GW_NFTABLE_SVC_CLUSTER_IP: false, ENABLE_KEEP_VM_IP: true, LS_DNAT_MOD_DL_DST: true,
    LS_CT_SKIP_DST_LPORT_IPS: false, CHECK_GATEWAY: true, LOGICAL_GATEWAY: false, ENABLE_BIND_LOCAL_IP: true, SECURE_SERVING: false,
    U2O_INTERCONNECTION: false, ENABLE_TPROXY: false, ENABLE_NM_HELPER: false, ENABLE_RECOMPUTE: false, ENABLE_IC: false, ENABLE_NAT_GW:
    true, ENABLE_OVN_IPSEC: false, ENABLE_ANP: false, ENABLE_DNS_NAME_RESOLVER: false, MAC_LEARNING_FALLBACK: true, ENCAP_CHECKSUM: true,
    SET_GENEVE_TX_OFF: false, SET_VXLAN_TX_OFF: false, HOST_TUNNEL_SRC: false, ENABLE_TUNNEL_NOTRACK: true, OVSDB_CON_TIMEOUT: 3,
    OVSDB_INACTIVITY_TIMEOUT: 10, ENABLE_LIVE_MIGRATION_OPTIMIZE: true, ENABLE_KUBECTL_KO_AGENT: true}
  aclSampling:
    {enabled: false, setID: 142, localGroupID: 142, appIDNew: 102, appIDEstablished: 103, collectorIDAllow: 1, collectorIDDefaultDeny: 2,
    allowProbabilityPercent: 1, defaultDenyProbabilityPercent: 100}
  ipv4:
    {POD_CIDR: 10.16.0.0/16, POD_GATEWAY: 10.16.0.1, SVC_CIDR: 10.96.0.0/12, JOIN_CIDR: 100.64.0.0/16, PINGER_EXTERNAL_ADDRESS: 1.1.1.1,
    PINGER_EXTERNAL_DOMAIN: kube-ovn.io.}
  ipv6:
    {POD_CIDR: 'fd00:10:16::/112', POD_GATEWAY: 'fd00:10:16::1', SVC_CIDR: 'fd00:10:96::/112', JOIN_CIDR: 'fd00:100:64::/112',
    PINGER_EXTERNAL_ADDRESS: '2606:4700:4700::1111', PINGER_EXTERNAL_DOMAIN: google.com.}
  dual_stack:
    {POD_CIDR: '10.16.0.0/16,fd00:10:16::/112', POD_GATEWAY: '10.16.0.1,fd00:10:16::1', SVC_CIDR: '10.96.0.0/12,fd00:10:96::/112',
    JOIN_CIDR: '100.64.0.0/16,fd00:100:64::/112', PINGER_EXTERNAL_ADDRESS: '1.1.1.1,2606:4700:4700::1111', PINGER_EXTERNAL_DOMAIN:
    google.com.}
  performance: {GC_INTERVAL: 360, INSPECT_INTERVAL: 20}
  debug: {ENABLE_MIRROR: false, MIRROR_IFACE: mirror0}
  cni_conf:
    {CNI_CONFIG_PRIORITY: '01', INSTALL_CNI_PLUGINS: true, CNI_CONF_DIR: /etc/cni/net.d, MOUNT_CNI_CONF_DIR: /etc/cni/net.d, CNI_BIN_DIR:
    /opt/cni/bin, CNI_CONF_FILE: /kube-ovn/01-kube-ovn.conflist, LOCAL_BIN_DIR: /usr/local/bin, MOUNT_LOCAL_BIN_DIR: false,
    NON_PRIMARY_CNI: false}
  kubelet_conf: {KUBELET_DIR: /var/lib/kubelet}
  log_conf: {LOG_DIR: /var/log}
  ovn-central:
    {tolerations: [{effect: NoSchedule, operator: Exists}, {effect: NoExecute, operator: Exists}], nodeSelector: {kubernetes.io/os:
    linux}, hcp: {enabled: false, namespace: hcp, replicas: 3, nbAddress: '', sbAddress: '', service: {type: NodePort, nbNodePort: 30641,
    sbNodePort: 30642}, storage: {size: 5Gi, storageClassName: ''}}, requests: {cpu: 300m, memory: 200Mi}, limits: {cpu: '3', memory: 4Gi,
    ephemeral-storage: 1Gi}, storage: {storageClassName: '', size: 10Gi, accessModes: [ReadWriteOnce], existingClaim: ''}, service: {type:
    ClusterIP, loadBalancerIP: '', externalTrafficPolicy: ''}}
  ovs-ovn: {updateStrategy: {type: ''}, requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: '2', memory: 1000Mi, ephemeral-storage: 1Gi}}
  kube-ovn-controller:
    {leaderElection: {leaseDuration: '', renewDeadline: '', retryPeriod: ''}, requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 1000m,
    memory: 1Gi, ephemeral-storage: 1Gi}}
  kube-ovn-cni: {requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 1000m, memory: 1Gi, ephemeral-storage: 1Gi}}
  kube-ovn-pinger: {requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 200m, memory: 400Mi, ephemeral-storage: 1Gi}}
  kube-ovn-monitor: {replicas: 1, requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 200m, memory: 200Mi, ephemeral-storage: 1Gi}}
  ipsec:
    {certManager: {enabled: false, issuerName: kube-ovn}, certificateDuration: 63072000, requestTimeout: 300s, priority: -5, resources:
    {requests: {cpu: 10m, memory: 64Mi}, limits: {cpu: 1000m, memory: 256Mi}}}
kube-ovn-v2:
  nameOverride: ''
  fullnameOverride: ''
  namespace: kube-system
  clusterDomain: cluster.local
  masterNodes: []
  extraObjects: []
  global: {registry: {address: docker.io/kubeovn, imagePullSecrets: []}, images: {kubeovn: {repository: kube-ovn, tag: v1.17.6}}}
  image: {pullPolicy: IfNotPresent}
  masterNodesLabels: {kube-ovn/role: master}
  networking:
    {stack: IPv4, pods: {subnetName: ovn-default, cidr: {v4: 10.16.0.0/16, v6: 'fd00:10:16::/112'}, gateways: {v4: 10.16.0.1, v6:
    'fd00:10:16::1'}, enableGatewayChecks: true, enableLogicalGateways: false, mtu: 0}, services: {cidr: {v4: 10.96.0.0/12, v6:
    'fd00:10:96::/112'}}, join: {subnetName: join, cidr: {v4: 100.64.0.0/16, v6: 'fd00:100:64::/112'}}, defaultVpcName: ovn-cluster,
    enableSsl: false, tlsMinVersion: TLS13, tlsMaxVersion: TLS13, tlsCipherSuites: [], tlsCurvePreferences: [X25519MLKEM768],
    kubeOvnTlsRotationInterval: 8760h, networkType: geneve, tunnelType: geneve, excludeIps: '', podNicType: veth-pair, enableEipSnat:
    true, externalGatewayConfigNs: '', externalGatewaySwitch: '', nodeLocalDnsIp: '', skipConntrackDstCidrs: '', enableMetrics: true,
    maxMtu: 0, vlan: {providerName: provider, interfaceName: '', name: ovn-vlan, id: '100'}, exchangeLinkName: false, enableEcmp: false,
    enableCompact: false}
  features:
    {enableLoadbalancer: true, enableNetworkPolicies: true, enableExternalVpcs: false, enableHardwareOffload: false,
    enableLoadbalancerService: false, enableGwNftableLoadbalancerService: false, enableMacLearningFallback: true,
    enableGwNftableServiceClusterIp: false, enableKeepVmIps: true, enableSecureServing: false, enableU2OInterconnections: false,
    enableTproxy: false, enableNmHelper: false, enableRecompute: false, enableOvnInterconnections: false, enableNatGateways: true,
    enableOvnIpsec: false, enableLiveMigrationOptimization: true, enableEncapChecksum: true, enableHostTunnelSrc: false,
    enableTunnelNotrack: true, enableKubectlKoAgent: true, ENABLE_BIND_LOCAL_IP: true, LS_DNAT_MOD_DL_DST: true, LS_CT_SKIP_DST_LPORT_IPS:
    false, ENABLE_ANP: false, ENABLE_DNS_NAME_RESOLVER: false, SET_GENEVE_TX_OFF: false, SET_VXLAN_TX_OFF: false, OVSDB_CON_TIMEOUT: 3,
    OVSDB_INACTIVITY_TIMEOUT: 10}
  cni:
    {configDirectory: /etc/cni/net.d, mountConfigDirectory: /etc/cni/net.d, binaryDirectory: /opt/cni/bin, localConfigFile:
    /kube-ovn/01-kube-ovn.conflist, toolingDirectory: /usr/local/bin, mountToolingDirectory: false, configPriority: '01',
    installCNIPlugins: true, nonPrimaryCNI: false}
  validatingWebhook:
    {enabled: false, certificate: {create: true}, image: {registry: '', repository: '', tag: '', pullPolicy: ''}, annotations: {}, labels:
    {}, podAnnotations: {}, podLabels: {}, tolerations: [{effect: NoSchedule, operator: Exists}], extraEnv: []}
  prometheusRule: {enabled: false, namespace: '', labels: {}, annotations: {}, additionalGroups: []}
  grafanaDashboards: {enabled: false, namespace: '', datasource: Prometheus, labels: {grafana_dashboard: '1'}, annotations: {}}
  natGw:
    {namePrefix: vpc-nat-gw, image: {repository: docker.io/kubeovn/vpc-nat-gateway, tag: v1.17.6, pullPolicy: IfNotPresent}, bgpSpeaker:
    {image: {repository: docker.io/kubeovn/kube-ovn, tag: v1.17.6, pullPolicy: IfNotPresent}, apiNadProvider: '{{ .Values.apiNad.name
    }}.{{ .Values.namespace }}.ovn'}}
  networkPolicies: {enforcement: standard}
  aclSampling:
    {enabled: false, setID: 142, localGroupID: 142, appIDNew: 102, appIDEstablished: 103, collectorIDAllow: 1, collectorIDDefaultDeny: 2,
    allowProbabilityPercent: 1.0, defaultDenyProbabilityPercent: 100.0}
  apiNad:
    {enabled: false, name: ovn-kubernetes-api, provider: '{{ .Values.apiNad.name }}.{{ .Values.namespace }}.ovn', subnet: {name:
    ovn-kubernetes-api, protocol: Dual, cidrBlock: '100.100.0.0/16,fd00:100:100::/112'}}
  ovsOvn:
    {image: {registry: '', repository: '', tag: '', pullPolicy: ''}, annotations: {}, labels: {}, podAnnotations: {}, podLabels: {},
    affinity: {}, nodeSelector: {kubernetes.io/os: linux}, extraEnv: [], resources: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu:
    '2', memory: 1000Mi, ephemeral-storage: 1Gi}}, updateStrategy: {type: RollingUpdate, maxSurge: 1, maxUnavailable: 0},
    disableModulesManagement: false, ovsDirectory: /etc/origin/openvswitch, ovsIpsecKeysDirectory: /etc/origin/ovs_ipsec_keys,
    ovnDirectory: /etc/origin/ovn, upgrade: {enabled: true}, ovnRemoteProbeInterval: 10000, ovnRemoteOpenflowInterval: 180, probeInterval:
    180000, dpdkHybrid: {enabled: false, image: {registry: '', repository: '', tag: '', pullPolicy: ''}, tag: v1.17.6-dpdk, affinity: {},
    nodeSelector: {kubernetes.io/os: linux, ovn.kubernetes.io/ovs_dp_type: userspace}, resources: {requests: {cpu: 200m, memory: 200Mi},
    limits: {hugepages-2Mi: 1Gi, cpu: '2', memory: 1000Mi, ephemeral-storage: 1Gi}}}}
  bgpSpeaker:
    {enabled: false, image: {registry: '', repository: '', tag: '', pullPolicy: ''}, annotations: {}, labels: {}, podAnnotations: {},
    podLabels: {}, configMap: '', configMapMountPath: /etc/kube-ovn/, extraEnv: [], resources: {requests: {cpu: 500m, memory: 300Mi},
    limits: {}}, nodeSelector: {}, args: []}
  pinger:
    {image: {registry: '', repository: '', tag: '', pullPolicy: ''}, annotations: {}, labels: {}, podAnnotations: {}, podLabels: {},
    extraEnv: [], resources: {requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 200m, memory: 400Mi, ephemeral-storage: 1Gi}}, metrics:
    {port: 8080}, serviceMonitor: {enabled: false}, targets: {externalAddresses: {v4: 1.1.1.1, v6: '2606:4700:4700::1111'},
    externalDomain: {v4: kube-ovn.io., v6: google.com.}}}
  monitor:
    {replicas: 1, image: {registry: '', repository: '', tag: '', pullPolicy: ''}, annotations: {}, labels: {}, podAnnotations: {},
    podLabels: {}, tolerations: [{effect: NoSchedule, operator: Exists}, {key: CriticalAddonsOnly, operator: Exists}], extraEnv: [],
    resources: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 200m, memory: 200Mi, ephemeral-storage: 1Gi}}, nodeAffinity:
    {preferredDuringSchedulingIgnoredDuringExecution: [], requiredDuringSchedulingIgnoredDuringExecution: []}, metrics: {port: 10661},
    serviceMonitor: {enabled: false}}
  controller:
    {leaderElection: {leaseDuration: '', renewDeadline: '', retryPeriod: ''}, image: {registry: '', repository: '', tag: '', pullPolicy:
    ''}, annotations: {}, labels: {}, podAnnotations: {}, podLabels: {}, tolerations: [{effect: NoSchedule, operator: Exists}, {key:
    CriticalAddonsOnly, operator: Exists}], extraEnv: [], resources: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 1000m, memory:
    1Gi, ephemeral-storage: 1Gi}}, nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [],
    requiredDuringSchedulingIgnoredDuringExecution: []}, metrics: {port: 10660}, serviceMonitor: {enabled: false}}
  central:
    {image: {registry: '', repository: '', tag: '', pullPolicy: ''}, annotations: {}, labels: {}, podAnnotations: {}, podLabels: {},
    tolerations: [{effect: NoSchedule, operator: Exists}, {effect: NoExecute, operator: Exists}, {key: CriticalAddonsOnly, operator:
    Exists}], extraEnv: [], hcp: {enabled: false, namespace: hcp, replicas: 3, nbAddress: '', sbAddress: '', service: {type: NodePort,
    nbNodePort: 30641, sbNodePort: 30642}, storage: {size: 5Gi, storageClassName: ''}}, resources: {requests: {cpu: 300m, memory: 200Mi},
    limits: {cpu: '3', memory: 4Gi, ephemeral-storage: 1Gi}}, nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [],
    requiredDuringSchedulingIgnoredDuringExecution: []}, ovnNorthdProbeInterval: 5000, ovnNorthdNThreads: 1, ovnLeaderProbeInterval: 5}
  ic:
    {image: {registry: '', repository: '', tag: '', pullPolicy: ''}, nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [],
    requiredDuringSchedulingIgnoredDuringExecution: []}, tolerations: [{effect: NoSchedule, operator: Exists}, {effect: NoExecute,
    operator: Exists}, {key: CriticalAddonsOnly, operator: Exists}], extraEnv: []}
  agent:
    {image: {registry: '', repository: '', tag: '', pullPolicy: ''}, annotations: {}, labels: {}, podAnnotations: {}, podLabels: {},
    extraEnv: [], gatewayNetfilterMode: '', kubeProxyModeEndpoint: '', gatewayNetfilterDetectTimeout: '', resources: {requests: {cpu:
    100m, memory: 100Mi}, limits: {cpu: 1000m, memory: 1Gi, ephemeral-storage: 1Gi}}, metrics: {port: 10665}, serviceMonitor: {enabled:
    false}, mirroring: {enabled: false, interface: mirror0}, interface: '', dpdkTunnelInterface: br-phy}
  kubelet: {directory: /var/lib/kubelet}
  logging: {directory: /var/log}
  performance: {gcInterval: 360, inspectInterval: 20}
  ipsec:
    {certManager: {enabled: false, issuerName: kube-ovn}, certificateDuration: 63072000, requestTimeout: 300s, priority: -5, resources:
    {requests: {cpu: 10m, memory: 64Mi}, limits: {cpu: 1000m, memory: 256Mi}}}
