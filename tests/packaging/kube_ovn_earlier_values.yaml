# Keys and defaults of Kube-OVN's charts (github.com/kubeovn/kube-ovn) from 1.12.0 to 1.16.24 that kube_ovn_values.yaml lacks or has otherwise.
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
  func: {ENABLE_EIP_SNAT: true, ENABLE_OVN_LB_PREFER_LOCAL: false, LS_CT_SKIP_DST_LPORT_IPS: true, SET_GENEVE_TX_OFF: true}
  networking: {POD_DEFAULT_FIP_TYPE: '', TLS_MIN_VERSION: '', TLS_MAX_VERSION: ''}
  performance: {MODULES: kube_ovn_fastpath.ko, RPMS: openvswitch-kmod, OVS_VSCTL_CONCURRENCY: 100}
kube-ovn-v2:
  global: {images: {kubeovn: {repository: kube-ovn, tag: v1.14.0, vpcRepository: vpc-nat-gateway, support_arm: true, thirdparty: true}}}
  agent: {labels: {app: kube-ovn-cni}, resources: {requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 1000m, memory: 1Gi}}}
  central: {labels: {app: kube-ovn-central}, resources: {requests: {cpu: 300m, memory: 200Mi}, limits: {cpu: '3', memory: 4Gi}}}
  controller: {labels: {app: kube-ovn-controller}, resources: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 1000m, memory: 1Gi}}}
  monitor: {labels: {app: kube-ovn-monitor}, resources: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: 200m, memory: 200Mi}}}
  features: {ENABLE_OVN_LB_PREFER_LOCAL: false, LS_CT_SKIP_DST_LPORT_IPS: true, SET_GENEVE_TX_OFF: true}
  networking: {tlsMinVersion: '', tlsMaxVersion: ''}
  ovsOvn: {resources: {requests: {cpu: 200m, memory: 200Mi}, limits: {cpu: '2', memory: 1000Mi}}, upgrade: {versionCompatibility: '25.03'}}
  performance: {ovsVsctlConcurrency: 100}
  pinger: {labels: {app: kube-ovn-pinger}}
