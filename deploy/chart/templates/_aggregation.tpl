{{/* The server of the API group PLUGIN.ovnloom.io (ovnloom.sdk.aggregation), with its APIService and rights. It runs on a master, with the
certificate for OVN's databases.
(dict "root" . "plugin" "page" "port" 10674 "container" FURTHER_FIELDS "reads" ITS_RULES "offers" RULES_FOR_ALL_USERS) */}}
{{- define "ovnloom.aggregatedApi" -}}
{{- $root := .root -}}{{- $name := printf "kube-ovn-%s" .plugin -}}{{- $group := printf "%s.ovnloom.io" .plugin -}}
{{- $account := list (dict "kind" "ServiceAccount" "name" $name "namespace" $root.Values.namespace) | toJson -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
  {{- if .packages }}
  annotations: {ovnloom.io/packages: "true"}  # it loads the plugins of other packages, too
  {{- end }}
spec:
  replicas: 1
  strategy: {type: Recreate}  # the APIService has the certificate of one
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {app: {{ $name }}, component: network, type: infra}
    spec:
      hostNetwork: true  # it answers when Pods have no network
      priorityClassName: system-cluster-critical  # while an API is away, no Namespace can be deleted
      serviceAccountName: {{ $name }}
      tolerations: {{ (include "ovnloom.anywhere" $root | fromYaml).tolerations | toJson }}
      affinity:
        {{- include "ovnloom.onMasters" $root | nindent 8 }}
      terminationGracePeriodSeconds: 3
      securityContext: {fsGroup: 65532}
      containers:
        - name: {{ $name }}
          {{- toYaml .container | nindent 10 }}
          env:
            - {name: OVNLOOM_NB, value: {{ include "ovnloom.remotes" (list $root 6641) | quote }}}
            - {name: OVNLOOM_SB, value: {{ include "ovnloom.remotes" (list $root 6642) | quote }}}
            {{- if $root.Values.networking.ENABLE_SSL }}
            - {name: OVNLOOM_TLS, value: /var/run/tls}
            {{- end }}
          readinessProbe:
            tcpSocket: {port: {{ .port }}}
            periodSeconds: 3
            timeoutSeconds: 5
          volumeMounts: {{ include "ovnloom.tlsMount" $root | fromYamlArray | toJson }}
      volumes: {{ include "ovnloom.tlsVolume" $root | fromYamlArray | toJson }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-api}
spec:
  selector: {app: {{ $name }}}
  ports: [{name: https, port: 443, targetPort: {{ .port }}}]
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.{{ $group }}}
spec:
  group: {{ $group }}
  version: v1
  groupPriorityMinimum: 100
  versionPriority: 100
  service: {name: {{ $name }}-api, namespace: {{ $root.Values.namespace }}, port: 443}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "system:{{ $name }}:authentication", namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: extension-apiserver-authentication-reader}
subjects: {{ $account }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "system:{{ $name }}"}
rules:
  - {apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create]}
  - {apiGroups: [apiregistration.k8s.io], resources: [apiservices], resourceNames: [v1.{{ $group }}], verbs: [list, watch, patch]}
  {{- toYaml .reads | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:{{ $name }}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:{{ $name }}"}
subjects: {{ $account }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "system:{{ $name }}:users"}
rules: {{ toJson .offers }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:{{ $name }}:users"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:{{ $name }}:users"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:authenticated"}]  # answers have only what the user may list
{{- end }}
