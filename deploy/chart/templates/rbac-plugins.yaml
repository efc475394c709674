# Written by deploy/generate.py from the kinds of plugins and plugins/*/rbac.yaml: change them there.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:acl
rules:
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - discovery.k8s.io
  resources:
  - endpointslices
  - endpointslices
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - k8s.cni.cncf.io
  resources:
  - network-attachment-definitions
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - networking.k8s.io
  resources:
  - networkpolicies
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - policy.networking.k8s.io
  resources:
  - adminnetworkpolicies
  - baselineadminnetworkpolicies
  - clusternetworkpolicies
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - dnsnameresolvers
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - kubeovn.io
  resources:
  - dnsnameresolvers/status
  - security-groups/status
  verbs:
  - patch
- apiGroups:
  - ovnloom.io
  resources:
  - fqdn-rule-sets
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - kubeovn.io
  resources:
  - security-groups
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - policy.networking.k8s.io
  resources:
  - adminnetworkpolicies/status
  - baselineadminnetworkpolicies/status
  - clusternetworkpolicies/status
  verbs:
  - patch
- apiGroups:
  - policy.networking.k8s.io
  resources:
  - adminnetworkpolicies/finalizers
  - baselineadminnetworkpolicies/finalizers
  - clusternetworkpolicies/finalizers
  verbs:
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:acl
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:acl
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:egressgateway
rules:
- apiGroups:
  - k8s.cni.cncf.io
  resources:
  - network-attachment-definitions
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - apps
  resources:
  - deployments
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - bgp-confs
  - evpn-confs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - vpc-egress-gateways
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - kubeovn.io
  resources:
  - vpc-egress-gateways/status
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:egressgateway
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:egressgateway
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:externalvpc
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - vpcs
  verbs:
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:externalvpc
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:externalvpc
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
{{- if include "ovnloom.enabled" (list . "interconnect") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:interconnect
rules:
- apiGroups:
  - networking.k8s.io
  resources:
  - servicecidrs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - nodes
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:interconnect
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:interconnect
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: system:ovn:interconnect
  namespace: '{{ .Values.namespace }}'
rules:
- apiGroups:
  - ''
  resources:
  - configmaps
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: system:ovn:interconnect
  namespace: '{{ .Values.namespace }}'
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: system:ovn:interconnect
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-ovn-cni:interconnect
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - subnets
  verbs:
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:kube-ovn-cni:interconnect
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-ovn-cni:interconnect
subjects:
- kind: ServiceAccount
  name: kube-ovn-cni
  namespace: '{{ .Values.namespace }}'
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:ippool
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - ippools
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - kubeovn.io
  resources:
  - ippools/status
  verbs:
  - patch
- apiGroups:
  - ''
  resources:
  - namespaces
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:ippool
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:ippool
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:loadbalancer
rules:
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - metallb.io
  resources:
  - ipaddresspools
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - services/status
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:loadbalancer
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:loadbalancer
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:nat
rules:
- apiGroups:
  - networking.k8s.io
  resources:
  - servicecidrs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - ovn-eips
  - ovn-fips
  - ovn-snat-rules
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - kubeovn.io
  resources:
  - ovn-eips/status
  - ovn-fips/status
  - ovn-snat-rules/status
  - ovn-dnat-rules/status
  - router-lb-rules/status
  verbs:
  - patch
- apiGroups:
  - kubeovn.io
  resources:
  - ovn-dnat-rules
  - router-lb-rules
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - switch-lb-rules
  verbs:
  - create
  - patch
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:nat
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:nat
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: system:ovn:nat
  namespace: '{{ .Values.namespace }}'
rules:
- apiGroups:
  - ''
  resources:
  - configmaps
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: system:ovn:nat
  namespace: '{{ .Values.namespace }}'
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: system:ovn:nat
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-ovn-cni:nat
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - subnets
  verbs:
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - ovn-fips
  verbs:
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - ovn-dnat-rules
  verbs:
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:kube-ovn-cni:nat
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-ovn-cni:nat
subjects:
- kind: ServiceAccount
  name: kube-ovn-cni
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:natgateway
rules:
- apiGroups:
  - networking.k8s.io
  resources:
  - servicecidrs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - qos-policies
  - vpc-nat-gateways
  - iptables-eips
  - iptables-dnat-rules
  - iptables-fip-rules
  - iptables-snat-rules
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - kubeovn.io
  resources:
  - qos-policies/status
  - vpc-nat-gateways/status
  - iptables-eips/status
  - iptables-dnat-rules/status
  - iptables-fip-rules/status
  - iptables-snat-rules/status
  verbs:
  - patch
- apiGroups:
  - k8s.cni.cncf.io
  resources:
  - network-attachment-definitions
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - apps
  resources:
  - statefulsets
  - deployments
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:natgateway
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:natgateway
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: system:ovn:natgateway
  namespace: '{{ .Values.namespace }}'
rules:
- apiGroups:
  - ''
  resources:
  - configmaps
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - apps
  resources:
  - daemonsets
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: system:ovn:natgateway
  namespace: '{{ .Values.namespace }}'
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: system:ovn:natgateway
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:node
rules:
- apiGroups:
  - networking.k8s.io
  resources:
  - servicecidrs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - nodes
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:node
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:node
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-ovn-cni:node
rules:
- apiGroups:
  - networking.k8s.io
  resources:
  - servicecidrs
  verbs:
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - nodes
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:kube-ovn-cni:node
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-ovn-cni:node
subjects:
- kind: ServiceAccount
  name: kube-ovn-cni
  namespace: '{{ .Values.namespace }}'
{{- if include "ovnloom.enabled" (list . "selfservice") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:selfservice
rules:
- apiGroups:
  - ovnloom.io
  resources:
  - tenantnetworkclasses
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ovnloom.io
  resources:
  - tenantnetworkclasses/status
  - tenantnetworks/status
  - publicaddresses/status
  verbs:
  - patch
- apiGroups:
  - ovnloom.io
  resources:
  - tenantnetworks
  - publicaddresses
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - networking.k8s.io
  resources:
  - servicecidrs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - vpcs
  - subnets
  - ovn-eips
  - ovn-fips
  - ovn-snat-rules
  verbs:
  - create
  - patch
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:selfservice
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:selfservice
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:service
rules:
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - discovery.k8s.io
  resources:
  - endpointslices
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - switch-lb-rules
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - switch-lb-rules/status
  verbs:
  - patch
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - create
  - patch
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:service
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:service
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:speaker
rules:
- apiGroups:
  - networking.k8s.io
  resources:
  - servicecidrs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ovnloom.io
  resources:
  - bgp-routes
  - bgp-speakers
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:speaker
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:speaker
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:subnet
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - subnets
  verbs:
  - get
  - list
  - watch
  - create
  - patch
- apiGroups:
  - kubeovn.io
  resources:
  - subnets/status
  verbs:
  - patch
- apiGroups:
  - apps
  resources:
  - statefulsets
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubevirt.io
  resources:
  - virtualmachines
  - virtualmachineinstances
  - virtualmachineinstancemigrations
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - k8s.cni.cncf.io
  resources:
  - network-attachment-definitions
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ovnloom.io
  resources:
  - pod-configs
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - kubeovn.io
  resources:
  - ips
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - namespaces
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:subnet
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:subnet
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-ovn-cni:subnet
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - subnets
  verbs:
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - ips
  verbs:
  - get
  - watch
- apiGroups:
  - ovnloom.io
  resources:
  - pod-configs
  verbs:
  - list
  - watch
- apiGroups:
  - ovnloom.io
  resources:
  - pod-configs/status
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:kube-ovn-cni:subnet
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-ovn-cni:subnet
subjects:
- kind: ServiceAccount
  name: kube-ovn-cni
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:underlay
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - provider-networks
  - vlans
  verbs:
  - get
  - list
  - watch
  - create
  - patch
- apiGroups:
  - kubeovn.io
  resources:
  - provider-networks/status
  - vlans/status
  verbs:
  - patch
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:underlay
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:underlay
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-ovn-cni:underlay
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - provider-networks
  verbs:
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - vlans
  verbs:
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:kube-ovn-cni:underlay
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-ovn-cni:underlay
subjects:
- kind: ServiceAccount
  name: kube-ovn-cni
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:vip
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - vips
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - kubeovn.io
  resources:
  - vips/status
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:vip
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:vip
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:vpc
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - vpcs
  verbs:
  - get
  - list
  - watch
  - create
  - patch
- apiGroups:
  - kubeovn.io
  resources:
  - vpcs/status
  verbs:
  - patch
- apiGroups:
  - networking.k8s.io
  resources:
  - servicecidrs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - subnets
  - vlans
  - provider-networks
  verbs:
  - create
  - patch
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:vpc
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:vpc
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: system:ovn:vpc
  namespace: '{{ .Values.namespace }}'
rules:
- apiGroups:
  - ''
  resources:
  - configmaps
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: system:ovn:vpc
  namespace: '{{ .Values.namespace }}'
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: system:ovn:vpc
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:vpcdns
rules:
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - vpc-dnses
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - vpc-dnses/status
  verbs:
  - patch
- apiGroups:
  - k8s.cni.cncf.io
  resources:
  - network-attachment-definitions
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - kubeovn.io
  resources:
  - switch-lb-rules
  verbs:
  - create
  - patch
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:vpcdns
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:vpcdns
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: system:ovn:vpcdns
  namespace: '{{ .Values.namespace }}'
rules:
- apiGroups:
  - ''
  resources:
  - configmaps
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - apps
  resources:
  - deployments
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: system:ovn:vpcdns
  namespace: '{{ .Values.namespace }}'
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: system:ovn:vpcdns
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:vpcnode
rules:
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - networking.k8s.io
  resources:
  - servicecidrs
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:vpcnode
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:ovn:vpcnode
subjects:
- kind: ServiceAccount
  name: ovn
  namespace: '{{ .Values.namespace }}'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-ovn-cni:vpcnode
rules:
- apiGroups:
  - kubeovn.io
  resources:
  - subnets
  verbs:
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:kube-ovn-cni:vpcnode
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-ovn-cni:vpcnode
subjects:
- kind: ServiceAccount
  name: kube-ovn-cni
  namespace: '{{ .Values.namespace }}'
