# The network configuration of Genestack: Neutron on the same OVN (docs/distributions.md#platforms)
networking:
  ENABLE_SSL: true
  ENABLE_ECMP: true
  IFACE: br-overlay
  PROBE_INTERVAL: 60000
  OVN_NORTHD_PROBE_INTERVAL: 15000
  OVN_NORTHD_N_THREADS: 4
func:
  ENABLE_EXTERNAL_VPC: true
ipv4:
  POD_CIDR: 10.236.0.0/14
  POD_GATEWAY: 10.236.0.1
  SVC_CIDR: 10.233.0.0/18
config:
  morePlugins:
    acl: {privateEgress: false}  # as in Kube-OVN
