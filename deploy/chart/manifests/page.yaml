# Written by deploy/generate.py from plugins/page/manifests.yaml: change them there.
{{- $api := `
plugin: page
port: 10674
packages: true
withdrawn: true
readOnly: true
health: {host: 127.0.0.1, port: 10676, path: /healthz}
container:
  command: [ovnloom, page]
  args: [--probe-port=10676]
  ports: [{name: api, containerPort: 10674}]
  resources:
    requests: {cpu: 10m, memory: 100Mi}
    limits: {memory: 1Gi}  # for traces and plans, up to 10,000 Pods
reads:  # it watches what it shows, and lists what the controller's plugins read
  - {apiGroups: [""], resources: [namespaces, nodes, pods, services], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies, servicecidrs], verbs: [get, list, watch]}
  - {apiGroups: [kubeovn.io], resources: ["*"], verbs: [get, list, watch]}
  - {apiGroups: [ovnloom.io, policy.networking.k8s.io, k8s.cni.cncf.io], resources: ["*"], verbs: [list]}
  - {apiGroups: [apps], resources: [deployments, statefulsets], verbs: [list]}
  - {apiGroups: [kubevirt.io], resources: [virtualmachines, virtualmachineinstances, virtualmachineinstancemigrations], verbs: [list]}
  - {apiGroups: [metallb.io], resources: [ipaddresspools], verbs: [list]}
offers:
  - {apiGroups: [page.ovnloom.io], resources: [ui, views, searches, usages, holders, traces, explanations], verbs: [get, list, watch]}
  - {apiGroups: [page.ovnloom.io], resources: [previews], verbs: [create]}
` | fromYaml }}
{{ include "ovnloom.aggregatedApi" (set $api "root" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: "system:kube-ovn-page"}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [list]}
  - {apiGroups: [apps], resources: [daemonsets], verbs: [list]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kube-ovn-controller], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "system:kube-ovn-page"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "system:kube-ovn-page"}
subjects: [{kind: ServiceAccount, name: kube-ovn-page, namespace: {{ .Values.namespace }}}]
