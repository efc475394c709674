{{/* The server of the API group PLUGIN.ovnloom.io (ovnloom.sdk.aggregation), with its APIService and rights. It runs on a master.
(dict "root" . "plugin" "page" "port" 10674 "container" FURTHER_FIELDS "reads" ITS_RULES "offers" RULES_FOR_ALL_USERS), and optionally
  withdrawn  true: agents may delete the APIService while it is unavailable (withdraw_while_unavailable), and the server creates it again
  readOnly   true: it reads OVN's databases through ovn-reader, which runs with flows or page. Otherwise it has the certificate that may write them
  health     the httpGet of its probes for liveness */}}
{{- define "ovnloom.aggregatedApi" -}}
{{- $root := .root -}}{{- $name := printf "kube-ovn-%s" .plugin -}}{{- $group := printf "%s.ovnloom.io" .plugin -}}
{{- $account := list (dict "kind" "ServiceAccount" "name" $name "namespace" $root.Values.namespace) | toJson -}}
{{- $apiService := include "ovnloom.apiService" . -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
  annotations:
    ovnloom.io/api-service: v1.{{ $group }}  # for `ovnloom status`
    ovnloom.io/late-requests: "true"  # its next Pod may start on another master, which may be full
    {{- if .packages }}
    ovnloom.io/packages: "true"  # it loads the plugins of other packages, too
    {{- end }}
spec:
  replicas: 1
  strategy:  # the APIService has the certificate of one Pod. Recreate would wait for ever for one on a dead node
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {app: {{ $name }}, component: network, type: infra}
    spec:
      hostNetwork: true  # it answers when Pods have no network
      priorityClassName: system-cluster-critical
      serviceAccountName: {{ $name }}
      tolerations:
        {{- include "ovnloom.livingMasters" $root | nindent 8 }}
      affinity:
        {{- include "ovnloom.onMasters" $root | nindent 8 }}
      terminationGracePeriodSeconds: 3
      securityContext: {fsGroup: 65532}
      containers:
        - name: {{ $name }}
          {{- toYaml .container | nindent 10 }}
          env:
            - {name: OVNLOOM_NB, value: {{ include "ovnloom.remotes" (list $root (.readOnly | default false | ternary 10675 6641)) | quote }}}
            - {name: OVNLOOM_SB, value: {{ include "ovnloom.remotes" (list $root (.readOnly | default false | ternary 10675 6642)) | quote }}}
            {{- if $root.Values.networking.ENABLE_SSL }}
            - {name: OVNLOOM_TLS, value: /var/run/tls}
            {{- end }}
            {{- if .withdrawn }}
            - {name: OVNLOOM_API_SERVICE, value: {{ fromYaml $apiService | toJson | quote }}}
            - {name: OVNLOOM_API_OWNER, value: "system:{{ $name }}"}
            {{- end }}
          {{- with .health }}
          startupProbe:  # ten minutes, for a starved node
            httpGet: {{ toJson . }}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          livenessProbe:
            httpGet: {{ toJson . }}
            periodSeconds: 30
            timeoutSeconds: 25
            failureThreshold: 4
          {{- end }}
          readinessProbe:
            tcpSocket: {port: {{ .port }}}
            periodSeconds: 3
            timeoutSeconds: 5
          volumeMounts: {{ include "ovnloom.tlsMount" $root | fromYamlArray | toJson }}
      volumes: {{ include (.readOnly | default false | ternary "ovnloom.readerTlsVolume" "ovnloom.tlsVolume") $root | fromYamlArray | toJson }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-api}
spec:
  selector: {app: {{ $name }}}
  ports: [{name: https, port: 443, targetPort: {{ .port }}}]
---
{{ $apiService }}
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
  {{- if .withdrawn }}
  - {apiGroups: [apiregistration.k8s.io], resources: [apiservices], resourceNames: [v1.{{ $group }}], verbs: [create]}
  - {apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], resourceNames: ["system:{{ $name }}"], verbs: [get]}
  {{- end }}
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
{{- if .withdrawn }}
---
{{ include "ovnloom.withdrawal" . }}
{{- end }}
{{- end }}

{{- define "ovnloom.apiService" -}}
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1.{{ .plugin }}.ovnloom.io
  labels: {ovnloom.io/plugin: {{ .plugin }}, app.kubernetes.io/managed-by: {{ .root.Release.Service }}}
  annotations:  # Helm knows by these that one which the server has created is its own
    meta.helm.sh/release-name: {{ quote .root.Release.Name }}
    meta.helm.sh/release-namespace: {{ quote .root.Release.Namespace }}
spec:
  group: {{ .plugin }}.ovnloom.io
  version: v1
  groupPriorityMinimum: 100
  versionPriority: 100
  service: {name: kube-ovn-{{ .plugin }}-api, namespace: {{ .root.Values.namespace }}, port: 443}
{{- end }}

{{/* While an APIService is unavailable, no Namespace can be deleted. Every node watches it, because the dead one may be the only master. */}}
{{- define "ovnloom.withdrawal" -}}
{{- $name := printf "kube-ovn-cni-withdraws-%s" .plugin -}}{{- $apiService := printf "v1.%s.ovnloom.io" .plugin -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "system:{{ $name }}"}
rules:
  - {apiGroups: [apiregistration.k8s.io], resources: [apiservices], resourceNames: [{{ $apiService }}], verbs: [list, watch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:{{ $name }}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:{{ $name }}"}
subjects: [{kind: ServiceAccount, name: kube-ovn-cni, namespace: {{ .root.Values.namespace }}}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: {{ $name }}}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [apiregistration.k8s.io], apiVersions: [v1], resources: [apiservices], resourceNames: [{{ $apiService }}], operations: [DELETE]}
  matchConditions:
    - name: an-agent
      expression: request.userInfo.username == "system:serviceaccount:{{ .root.Values.namespace }}:kube-ovn-cni"
  validations:
    - expression: '!oldObject.?status.?conditions.orValue([]).exists(one, one.type == "Available" && one.status == "True")'
      message: kube-ovn-cni may delete an APIService only while it is unavailable
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: {{ $name }}}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
