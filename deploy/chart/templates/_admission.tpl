{{/* Written by deploy/generate.py from the plugins' kinds and admission.yaml: change them there. */}}
{{- define "ovnloom.reviewed" -}}
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - dnsnameresolvers
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - ovnloom.io
  apiVersions:
  - v1
  resources:
  - fqdn-rule-sets
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - security-groups
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - bgp-confs
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - evpn-confs
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - vpc-egress-gateways
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - ippools
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - ovn-eips
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - ovn-fips
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - ovn-snat-rules
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - ovn-dnat-rules
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - router-lb-rules
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - qos-policies
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - vpc-nat-gateways
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - iptables-eips
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - iptables-dnat-rules
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - iptables-fip-rules
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - iptables-snat-rules
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - ovnloom.io
  apiVersions:
  - v1
  resources:
  - tenantnetworkclasses
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - ovnloom.io
  apiVersions:
  - v1
  resources:
  - tenantnetworks
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - ovnloom.io
  apiVersions:
  - v1
  resources:
  - publicaddresses
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - switch-lb-rules
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - subnets
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - ips
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - provider-networks
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - vlans
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - vips
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - vpcs
  operations:
  - CREATE
  - UPDATE
  - DELETE
- apiGroups:
  - kubeovn.io
  apiVersions:
  - v1
  resources:
  - vpc-dnses
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - networking.k8s.io
  apiVersions:
  - v1
  resources:
  - networkpolicies
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - policy.networking.k8s.io
  apiVersions:
  - v1alpha1
  resources:
  - adminnetworkpolicies
  - baselineadminnetworkpolicies
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - policy.networking.k8s.io
  apiVersions:
  - v1alpha2
  resources:
  - clusternetworkpolicies
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - ''
  apiVersions:
  - v1
  resources:
  - nodes
  operations:
  - UPDATE
- apiGroups:
  - ''
  apiVersions:
  - v1
  resources:
  - configmaps
  operations:
  - CREATE
  - UPDATE
{{- end }}
{{- define "ovnloom.reviewed.annotated" -}}
- apiGroups:
  - ''
  apiVersions:
  - v1
  resources:
  - services
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - ''
  apiVersions:
  - v1
  resources:
  - pods
  operations:
  - CREATE
- apiGroups:
  - ''
  apiVersions:
  - v1
  resources:
  - pods
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - apps
  apiVersions:
  - v1
  resources:
  - deployments
  - statefulsets
  - daemonsets
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - batch
  apiVersions:
  - v1
  resources:
  - cronjobs
  operations:
  - CREATE
  - UPDATE
- apiGroups:
  - batch
  apiVersions:
  - v1
  resources:
  - jobs
  operations:
  - CREATE
{{- end }}
{{- define "ovnloom.annotated" -}}
- name: annotated
  expression: '!(request.resource.resource in [''services'', ''pods'', ''pods'', ''deployments'', ''statefulsets'', ''daemonsets'', ''cronjobs'', ''jobs'']) || (has(object.metadata.annotations) && object.metadata.annotations.exists(key, key.startsWith(''ovn.kubernetes.io/''){{ range .Values.annotationDomains }} || key.startsWith(''{{ . }}/''){{ end }} || key.matches(''^([^./]+[.]){2}(ovn[.]([^./]+[.])?kubernetes[.]io/|kubernetes[.]io/(ip_|mac_|logical_switch))''))) || (has(object.spec.template) && (has(object.spec.template.metadata.annotations) && object.spec.template.metadata.annotations.exists(key, key.startsWith(''ovn.kubernetes.io/''){{ range .Values.annotationDomains }} || key.startsWith(''{{ . }}/''){{ end }} || key.matches(''^([^./]+[.]){2}(ovn[.]([^./]+[.])?kubernetes[.]io/|kubernetes[.]io/(ip_|mac_|logical_switch))'')))) || (has(object.spec.jobTemplate) && (has(object.spec.jobTemplate.spec.template.metadata.annotations) && object.spec.jobTemplate.spec.template.metadata.annotations.exists(key, key.startsWith(''ovn.kubernetes.io/''){{ range .Values.annotationDomains }} || key.startsWith(''{{ . }}/''){{ end }} || key.matches(''^([^./]+[.]){2}(ovn[.]([^./]+[.])?kubernetes[.]io/|kubernetes[.]io/(ip_|mac_|logical_switch))'')))) || (request.resource.resource in [''services''] && (object.spec.?loadBalancerClass.orValue('''') == ''ovnloom.io/ovn'' || object.metadata.?annotations.orValue({}).exists(key, key.startsWith(''ovnloom.io/''))))'
- name: configmaps-by-name
  expression: request.resource.resource != 'configmaps' || (request.namespace == '{{ .Values.namespace }}' && request.name in ['ovn-external-gw-config', 'ovn-ic-config', 'ovn-vpc-nat-config', 'ovn-vpc-nat-gw-config', 'vpc-dns-config'])
{{- end }}
{{- define "ovnloom.plugins" -}}
- acl
- dhcp
- egressgateway
- encryption
- externalvpc
- flows
- gateway
- interconnect
- ippool
- loadbalancer
- mirror
- monitor
- nat
- natgateway
- node
- page
- pinger
- qos
- selfservice
- service
- speaker
- subnet
- underlay
- vip
- vpc
- vpcdns
- vpcnode
{{- end }}
