# The chart's values for a bed; install.py fills in what depends on its addresses.
global:
  images:
    kubeovn:
      tag: dev
networking:
  NET_STACK: $stack
  IFACE: eth1
  DATAPATH_TYPE: $datapath  # containers ask no kernel module of the host
$stack: {POD_CIDR: "$pods", SVC_CIDR: "$services"}
kube-ovn-cni:
  maxUnavailable: 100%  # all agents are replaced at once: nobody else is on this cluster
func:
  SECURE_SERVING: true  # the stricter way is the one that is tested
config:
  plugins:
    - vpc
    - subnet
    - node
    - service
    - acl:
        dnsServers: ["$dns"]  # the nodes name no server
        fqdn: {enabled: true}
    - speaker:  # runs on nodes with the label ovn.kubernetes.io/bgp=true; BGP may run on the hosts `out` and `router`
        clusterAs: 65000
        neighborAs: 65001
        $neighbor: ["$outside", "$router"]
        extendedNexthop: true
        announceClusterIp: true
        gracefulRestart: true
        learnRoutes: [0.0.0.0/0, "::/0"]
    - monitor
    - pinger: {interval: 15, externalAddress: ["$outside"], externalDns: [kube-dns.kube-system.svc.cluster.local]}
    - qos
    - dhcp
    - mirror
    - ippool
    - vip
    - gateway
    - underlay
    - nat
    - vpcnode
    - loadbalancer
    - vpcdns
    - natgateway
    - egressgateway
    - selfservice
    - flows
    - page
