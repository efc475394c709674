# Keys in capitals are those of Kube-OVN's chart and mean the same. docs/values.md is generated from this file. A value without a comment means the same as
# the first one with its name.

## Where it runs
namespace: kube-system  # the namespace of ovnloom's Pods; it must exist
MASTER_NODES: ""  # addresses of the nodes that hold OVN's databases (1, 3 or 5), with commas between them; empty: the nodes with the label below
MASTER_NODES_LABEL: kube-ovn/role=master  # the label of these nodes: KEY=VALUE, or KEY if its value is empty
# The nodes that have this network. ovs-ovn and kube-ovn-cni run there.
nodes:
  nodeSelector: {}  # their labels
  tolerations: []  # empty: tolerates every taint
  affinity: {}  # like `affinity` of a Pod
DISABLE_MODULES_MANAGEMENT: false  # true: the nodes load kernel modules themselves, and ovs-ovn does not get the capability SYS_MODULE

## The image
global:
  registry:
    address: docker.io/ovnloom  # the registry, with the folder of the image
    imagePullSecrets: []  # names of Secrets in the same namespace
  images:
    kubeovn:
      repository: ovnloom  # the name of the image
      tag: ""  # empty: the chart's appVersion
image:
  pullPolicy: IfNotPresent  # when nodes pull the image

## Networks
networking:
  NET_STACK: ipv4  # which of the sections ipv4, ipv6 and dual_stack is used
  ENABLE_SSL: true  # use TLS for all connections to OVN's databases
  IFACE: ""  # the NIC for tunnels: a name, or regular expressions with commas between them; empty: the NIC with the node's address
  DATAPATH_TYPE: system  # system: the kernel's datapath; netdev: the userspace datapath, which takes over the NIC in IFACE
  MTU: 0  # the MTU of Pods; 0: the largest that works, which is that of the tunnels' NIC minus 100 (vxlan: 50), and minus 20 if tunnels use IPv6
  TUNNEL_TYPE: geneve  # or vxlan, for NICs that accelerate it. A Subnet then has room for 2046 Pods
  NETWORK_TYPE: geneve  # vlan: ovn-default is created in the VLAN below. Then POD_CIDR is its block, and POD_GATEWAY its router outside
  vlan:
    VLAN_INTERFACE_NAME: ""  # the nodes' NIC that leads to the VLAN
    VLAN_ID: "100"  # the VLAN's number; 0: packets without a tag
    VLAN_NAME: ovn-vlan  # the name of the Vlan that is created
    PROVIDER_NAME: provider  # the name of its ProviderNetwork
  EXCHANGE_LINK_NAME: false  # true: the bridge on each node gets the name of that NIC
  EXCLUDE_IPS: ""  # addresses of ovn-default that no Pod gets, with commas between them; 10.16.0.5..10.16.0.9 is a range
  ENABLE_ECMP: false  # true: every centralized Subnet uses all its gateways, as with spec.enableEcmp
  NODE_LOCAL_DNS_IP: ""  # addresses of NodeLocal DNSCache, with commas between them: Pods reach it on their own node (docs/node-local-dns.md)
  DEFAULT_VPC: ""  # name of the default Vpc; empty: ovn-cluster
  DEFAULT_SUBNET: ""  # name of the default Subnet; empty: ovn-default
  NODE_SUBNET: ""  # name of the Subnet that connects nodes and Pods; empty: join
  EXTERNAL_GATEWAY_SWITCH: ""  # name of the external Subnet through which Vpcs leave the cluster; empty: external
  PROBE_INTERVAL: 180000  # ms of silence after which the northbound database checks whether a client is alive
  OVN_SB_PROBE_INTERVAL: 60000  # the same for the southbound database
  OVN_NORTHD_PROBE_INTERVAL: 5000  # ms of silence after which ovn-northd checks whether the databases are alive
  OVN_NORTHD_N_THREADS: 1  # how many threads ovn-northd uses
  OVN_MONITOR_ALL: true  # false: a node reads only the southbound rows of the Vpcs that it serves. For clusters with hundreds of Vpcs
  OVN_REMOTE_PROBE_INTERVAL: 10000  # ms of silence after which a node checks whether the southbound database is alive
  OVN_REMOTE_OPENFLOW_INTERVAL: 180  # s of silence after which ovn-controller checks whether the switch of its node is alive
  ELECTION_TIMER: 5000  # ms without a leader until the databases elect one; used when their cluster is created
  CLUSTER_NAME: ""  # goes into the chassis names of new nodes; needed to join a cluster whose nodes have the same names
func:
  LOGICAL_GATEWAY: false  # with NETWORK_TYPE vlan, true: the router of ovn-default is OVN's, at POD_GATEWAY
  U2O_INTERCONNECTION: false  # with NETWORK_TYPE vlan, true: OVN's router is there beside the one outside, for Pods of other Subnets
  ENABLE_IC: false  # true: enables the plugin interconnect, which joins this cluster to others
  ENABLE_EXTERNAL_VPC: false  # true: enables the plugin externalvpc, which makes a Vpc for each router of Neutron (docs/neutron.md)
  ENABLE_BIND_LOCAL_IP: true  # listen on the node's own addresses only
  ENABLE_LB: true  # false: Services are left to kube-proxy or Cilium; the plugins service, nat, loadbalancer and vpcdns are off (docs/cilium.md)
  ENABLE_OVN_LB_PREFER_LOCAL: false  # true: Pods on a VLAN with enableExternalLBAddress see the clients of a Service with externalTrafficPolicy: Local (docs/metallb.md)
  ENABLE_NP: true  # false: NetworkPolicies are left to another program, such as Cilium; all other rules stay in force
  NP_ENFORCEMENT: standard  # lax: network policies isolate only TCP, UDP and SCTP, and DHCP passes
  SECURE_SERVING: false  # true: metrics need HTTPS and the right to read them

certificates:
  # a Secret with ca.crt, tls.crt and tls.key for the databases and their clients (docs/install.md#keys); empty: kube-ovn-tls, created once and kept
  databases: ""

# Whether teams that share the cluster are kept apart (SECURITY.md): strict or trusting. Empty: strict in a new installation. An upgrade changes
# nothing.
tenants: ""

# Addresses of the Subnets ovn-default and join, which are created at the first start
ipv4:
  POD_CIDR: 10.16.0.0/16  # addresses of Pods
  POD_GATEWAY: ""  # the address of their router; empty: the first one
  SVC_CIDR: 10.96.0.0/12  # addresses of Services: the API server's --service-cluster-ip-range, kubeadm's --service-cidr
  JOIN_CIDR: 100.64.0.0/16  # addresses between nodes and Pods; nothing else may use them
ipv6:
  POD_CIDR: fd00:10:16::/112
  POD_GATEWAY: ""
  SVC_CIDR: fd00:10:96::/112
  JOIN_CIDR: fd00:100:64::/112
dual_stack:
  POD_CIDR: 10.16.0.0/16,fd00:10:16::/112
  POD_GATEWAY: ""
  SVC_CIDR: 10.96.0.0/12,fd00:10:96::/112
  JOIN_CIDR: 100.64.0.0/16,fd00:100:64::/112

## Plugins
# The configuration file of controller and agents (ConfigMap ovnloom-config, docs/configuration.md). NET_STACK chooses networks that it does not name.
config:
  # the enabled plugins, in this order, each as a name or {name: {its settings}}
  plugins: [vpc, subnet, node, service, acl, qos, mirror, ippool, vip, dhcp, gateway, underlay, nat, vpcnode, loadbalancer, vpcdns, natgateway, egressgateway, monitor]
  # More plugins, or settings of those above: {pinger: {}, acl: {dnsServers: [192.0.2.53]}}. Several values files are merged here; null removes a plugin.
  morePlugins:

## Mirrored traffic
debug:
  ENABLE_MIRROR: false  # true: copy every port of each node, not only those of Pods with the annotation ovn.kubernetes.io/mirror
  MIRROR_IFACE: mirror0  # the device on the node that receives the copies

## Folders on the nodes
OPENVSWITCH_DIR: /etc/origin/openvswitch  # the database of Open vSwitch
OVN_DIR: /etc/origin/ovn  # OVN's databases
log_conf:
  LOG_DIR: /var/log  # logs of OVN and Open vSwitch, in the folders ovn/ and openvswitch/; kubectl logs shows them too; empty: no files
cni_conf:
  CNI_CONF_DIR: /etc/cni/net.d  # where the container runtime looks for CNI configurations
  CNI_BIN_DIR: /opt/cni/bin  # where CNI plugins are installed
  ASK_RUNTIME: true  # also install them where containerd says it looks, and check the node; false: install-cni gets CNI_BIN_DIR only, not the node's root folder
  CNI_CONFIG_PRIORITY: "01"  # the prefix of 01-kube-ovn.conflist; the runtime uses the first file by name
  NON_PRIMARY_CNI: false  # true: another CNI plugin creates eth0 of Pods, and ovnloom only secondary interfaces (cni/README.md)

## The parts
ovn-central:
  extraRelays: 0  # more OVSDB relays for the nodes on each master, at most 16. Each can use one more core (docs/performance.md#relays)
  requests: {cpu: 300m, memory: 350Mi}  # as in Kubernetes, for each Pod
  limits: {memory: 4Gi}  # as in Kubernetes, for each Pod
  logLevel: info  # for all its programs, including OVN and Open vSwitch
ovs-ovn:
  updateStrategy:
    type: RollingUpdate  # one node after another: the new Pod takes over from the old one; OnDelete: a node when you delete its Pod
    maxUnavailable: 1  # how many nodes at a time, as a number or a share like 10%
  privileged: false  # true: all rights on the node, in case the switch needs them there; with DATAPATH_TYPE netdev it always has them
  requests: {cpu: 200m, memory: 200Mi}
  limits: {memory: 1000Mi}
  logLevel: info
kube-ovn-controller:
  replicas: 0  # 0: two. One of them leads. They run on the nodes with OVN's databases, at most one on each
  requests: {cpu: 200m, memory: 200Mi}
  limits: {memory: 1Gi}
  logLevel: info
kube-ovn-cni:
  maxUnavailable: 2%  # how many nodes an upgrade changes at a time, at least one. If an image does not work, it stops there
  requests: {cpu: 100m, memory: 100Mi}
  limits: {memory: 1Gi}
  logLevel: info
kube-ovn-pinger:
  requests: {cpu: 10m, memory: 60Mi}
  limits: {memory: 200Mi}
kube-ovn-monitor:
  requests: {cpu: 10m, memory: 60Mi}
  limits: {memory: 200Mi}

## Plugins from other packages
# Python packages with plugins (docs/packages.md), each with a name of your choice and one source:
#   rate-limit: {image: "registry.example.com/rate-limit:1.0"}  # its folder /packages
#   rate-limit: {configMap: rate-limit}  # a wheel of at most 1 MiB
#   rate-limit: {hostPath: /srv/packages/rate-limit}  # a folder on every node
packages:
# Manifests of such a plugin, under its name. They are installed while it is enabled (docs/workloads.md).
manifests:
# Kinds that such a plugin checks before the API server stores an object, under its name (docs/webhook.md)
admission:
# Settings for the Pods of any plugin, under its name: nodeSelector, tolerations, affinity, requests, limits, logLevel
workloads:
annotationDomains: []  # domains (example.com) of annotations that such plugins write on Pods, Namespaces or Nodes, or check (docs/webhook.md)

## Metrics and alerts
# For Prometheus and Grafana (docs/metrics.md)
monitoring:
  discovery: ""  # ServiceMonitor: for the Prometheus Operator; annotations: prometheus.io/scrape on the Services; empty: neither
  labels: {}  # labels by which your Prometheus selects ServiceMonitors and rules, such as {release: kube-prometheus-stack}
prometheusRule:
  enabled: false  # install the alerts for the Prometheus Operator
  namespace: ""  # empty: the namespace of ovnloom
  additionalGroups: []  # more groups of rules
grafanaDashboards:
  enabled: false  # install the dashboards as a ConfigMap for Grafana's sidecar
  namespace: ""  # empty: the namespace of ovnloom
  labels: {grafana_dashboard: "1"}  # labels by which the sidecar selects it

## The rest
validatingWebhook:
  enabled: false  # true: the API server refuses invalid objects instead of only warning (docs/webhook.md)

cleanup:
  enabled: true  # remove bridges, rules, databases and the CNI configuration from each node after `helm uninstall`; always: also in the output of `helm template`

migration: false  # `kubectl ko migrate` sets it to render the chart while Kube-OVN runs; leave it

dev:
  source: ""  # for development: a folder on every node with core/, plugins/, …, used instead of the code in the image
