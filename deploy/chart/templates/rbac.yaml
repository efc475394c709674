{{- /* What core itself asks of the API server, by component. What plugins ask for is in rbac-plugins.yaml. */}}
{{- range list "ovn" "ovn-central" "ovn-ovs" "kube-ovn-cni" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ . }}
  namespace: {{ $.Values.namespace }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [nodes, namespaces]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch, list]  # list: what the kubelet and others said, for `ovnloom explain`
  - apiGroups: [apiregistration.k8s.io]
    resources: [apiservices]
    verbs: [get]  # for `ovnloom status`
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-ovn-cni
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [nodes/status]
    verbs: [patch]  # the condition NetworkUnavailable of its own Node only: admission.yaml
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]  # what cannot be done on this node, told to the author of a Pod
{{- range list (list "system:ovn" "ovn") (list "system:kube-ovn-cni" "kube-ovn-cni") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ index . 0 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "{{ index . 0 }}"}
subjects:
  - {kind: ServiceAccount, name: {{ index . 1 }}, namespace: {{ $.Values.namespace }}}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: system:ovn
  namespace: {{ .Values.namespace }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]  # RBAC cannot bind a create to a name
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [kube-ovn-controller]
    verbs: [get, list, watch, patch]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list]  # for `ovnloom status`
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: system:ovn-central
  namespace: {{ .Values.namespace }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]  # its own only: admission.yaml
  {{- if include "ovnloom.canResize" . }}
  - apiGroups: [""]
    resources: [pods/resize]
    verbs: [patch]  # ovnloom's only: admission.yaml
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:room:ovn-central
rules:
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [list, watch]  # whether a node has room for the requests of a Pod of ours
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:room:ovn-central
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:room:ovn-central"}
subjects:
  - {kind: ServiceAccount, name: ovn-central, namespace: {{ .Values.namespace }}}
  {{- end }}
{{- range list (list "system:ovn" "ovn") (list "system:ovn-central" "ovn-central") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ index . 0 }}
  namespace: {{ $.Values.namespace }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "{{ index . 0 }}"}
subjects:
  - {kind: ServiceAccount, name: {{ index . 1 }}, namespace: {{ $.Values.namespace }}}
{{- end }}
{{- if .Values.func.SECURE_SERVING }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:ovn:callers
rules:  # who asks for metrics, and may he
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:ovn:callers
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:ovn:callers"}
subjects:
  {{- range list "ovn" "kube-ovn-cni" }}
  - {kind: ServiceAccount, name: {{ . }}, namespace: {{ $.Values.namespace }}}
  {{- end }}
{{- end }}
