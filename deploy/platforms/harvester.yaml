# The network configuration of Harvester: secondary interfaces beside Canal (docs/distributions.md#platforms)
MASTER_NODES_LABEL: node-role.kubernetes.io/control-plane=true
OPENVSWITCH_DIR: /var/lib/rancher/origin/openvswitch
tenants: trusting  # its manual gives Subnets no Namespaces
networking:
  TUNNEL_TYPE: vxlan
cni_conf:
  NON_PRIMARY_CNI: true
  CNI_CONFIG_PRIORITY: "90"
ipv4:
  POD_CIDR: 10.54.0.0/16  # of ovn-default, which no Pod uses; Canal has 10.52.0.0/16
  POD_GATEWAY: 10.54.0.1
  SVC_CIDR: 10.53.0.0/16
config:
  morePlugins:
    acl: {privateEgress: false}  # as in Kube-OVN
