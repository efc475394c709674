# Kubernetes adds these to its roles view and edit, and so to admin.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovnloom-selfservice-view
  labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}
rules:
  - apiGroups: [ovnloom.io]
    resources: [tenantnetworks, publicaddresses]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovnloom-selfservice-edit
  labels: {rbac.authorization.k8s.io/aggregate-to-edit: "true"}
rules:
  - apiGroups: [ovnloom.io]
    resources: [tenantnetworks, publicaddresses]
    verbs: [create, update, patch, delete, deletecollection]
---
# Every user may see the classes, to choose a block.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ovnloom-selfservice-classes}
rules:
  - apiGroups: [ovnloom.io]
    resources: [tenantnetworkclasses]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ovnloom-selfservice-classes}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovnloom-selfservice-classes}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:authenticated"}
