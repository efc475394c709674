# The network configuration of Cozystack: chained Cilium serves Services and policies, on Talos (docs/distributions.md#platforms)
namespace: cozy-kubeovn
MASTER_NODES_LABEL: node-role.kubernetes.io/control-plane
OPENVSWITCH_DIR: /var/lib/openvswitch
OVN_DIR: /var/lib/ovn
DISABLE_MODULES_MANAGEMENT: true
networking:
  ENABLE_SSL: true
func:
  ENABLE_NP: false
  ENABLE_LB: false
cni_conf:
  CNI_CONFIG_PRIORITY: "10"
ipv4:
  POD_CIDR: 10.244.0.0/16
  POD_GATEWAY: 10.244.0.1
  SVC_CIDR: 10.96.0.0/16
config:
  morePlugins:
    acl: {privateEgress: false}  # as in Kube-OVN
