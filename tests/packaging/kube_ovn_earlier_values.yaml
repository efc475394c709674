# Keys and defaults of Kube-OVN's charts (github.com/kubeovn/kube-ovn) from 1.12.0 to 1.16.2 that kube_ovn_values.yaml lacks or has otherwise.
kube-ovn:
  global:
    images:
      kubeovn: {repository: kube-ovn, tag: v1.12.0, dpdkRepository: kube-ovn-dpdk, vpcRepository: vpc-nat-gateway, support_arm: true, thirdparty: true}
  DPDK: false
  DPDK_VERSION: '19.11'
  imagePullSecrets: []
  replicaCount: 1
  restart_ovs: false
  cni_conf: {CHECK_GATEWAY: true, LOGICAL_GATEWAY: false}
  externalOvnCentral: {endpoint: ''}
  func: {ENABLE_EIP_SNAT: true}
  networking: {POD_DEFAULT_FIP_TYPE: ''}
  performance: {MODULES: kube_ovn_fastpath.ko, RPMS: openvswitch-kmod}
kube-ovn-v2:
  global: {images: {kubeovn: {repository: kube-ovn, tag: v1.14.0, vpcRepository: vpc-nat-gateway, support_arm: true, thirdparty: true}}}
  agent: {labels: {app: kube-ovn-cni}, resources: {requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 1000m, memory: 1Gi}}}
  central: {labels: {app: kube-ovn-central}, resources: {requests: {cpu: 300m, memory: 200Mi}, limits: {cpu: '3', memory: 4Gi}}}
  controller: {labels: {app: kube-ovn-controller}, resources: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 1000m, memory: 1Gi}}}
  monitor: {labels: {app: kube-ovn-monitor}, resources: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 200m, memory: 200Mi}}}
  ovsOvn: {resources: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: '2', memory: 1000Mi}}}
  pinger: {labels: {app: kube-ovn-pinger}}
