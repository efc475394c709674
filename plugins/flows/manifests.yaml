{{- $api := `
plugin: flows
port: 10672
withdrawn: true
readOnly: true
health: {port: 10673, path: /healthz}
container:
  command: [ovnloom, flows]
  ports: [{name: api, containerPort: 10672}, {name: metrics, containerPort: 10673}]
  resources:
    requests: {cpu: 20m, memory: 100Mi}
    limits: {memory: 500Mi}
reads:
  - {apiGroups: [""], resources: [namespaces, nodes, pods, services], verbs: [list, watch]}
  - {apiGroups: [kubeovn.io], resources: [ips, subnets, vpcs], verbs: [list, watch]}
offers:
  - {apiGroups: [flows.ovnloom.io], resources: [flows, updates, connections, totals, questions, suggestions], verbs: [list, watch]}
` | fromYaml }}
{{- if .Values.func.SECURE_SERVING }}
{{- $_ := set $api.container "args" (list "--secure-serving") }}
{{- $_ := set $api.health "scheme" "HTTPS" }}
{{- else if ne (include "ovnloom.tenants" .) "trusting" }}{{/* any Pod can read its metrics */}}
{{- $_ := set $api.container "args" (list "--no-names") }}
{{- end }}
{{ include "ovnloom.aggregatedApi" (set $api "root" .) }}
---
{{ include "ovnloom.metricsService" (list . "kube-ovn-flows" 10673) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "system:kube-ovn-cni:flows"}
rules: [{apiGroups: [flows.ovnloom.io], resources: [reports/attach], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:kube-ovn-cni:flows"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kube-ovn-cni:flows"}
subjects: [{kind: ServiceAccount, name: kube-ovn-cni, namespace: {{ .Values.namespace }}}]
{{- if .Values.func.SECURE_SERVING }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:kube-ovn-flows:callers"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:ovn:callers"}
subjects: [{kind: ServiceAccount, name: kube-ovn-flows, namespace: {{ .Values.namespace }}}]
{{- end }}
