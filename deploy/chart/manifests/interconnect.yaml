# Written by deploy/generate.py from plugins/interconnect/manifests.yaml: change them there.
{{- $settings := include "ovnloom.pluginSettings" (list . "interconnect") | fromYaml }}
{{- $tls := ne (toString $settings.tls) "false" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-ic-controller
  labels: {app: ovn-ic-controller}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: ovn-ic-controller}
  template:
    metadata:
      labels: {app: ovn-ic-controller, component: network, type: infra}
    spec:
      hostNetwork: true
      priorityClassName: system-cluster-critical
      serviceAccountName: ovn-ic-controller
      {{- include "ovnloom.anywhere" . | nindent 6 }}
      securityContext: {fsGroup: 65532}  # for the key of the databases
      affinity:
        {{- include "ovnloom.onMasters" . | nindent 8 }}
          preferredDuringSchedulingIgnoredDuringExecution:  # it tells the other clusters when a gateway has died
            - weight: 100
              preference:
                matchExpressions: [{key: ovn.kubernetes.io/ic-gw, operator: NotIn, values: ["true"]}]
      terminationGracePeriodSeconds: 5
      containers:
        - name: ovn-ic-controller
          command: [ovnloom, interconnect, controller]
          env:
            - {name: OVNLOOM_NB, value: {{ include "ovnloom.remotes" (list . 6641) | quote }}}
            - {name: OVNLOOM_SB, value: {{ include "ovnloom.remotes" (list . 6642) | quote }}}
            {{- if .Values.networking.ENABLE_SSL }}
            - {name: OVNLOOM_TLS, value: /var/run/tls}
            {{- end }}
          resources:
            requests: {cpu: 10m, memory: 100Mi}
            limits: {memory: 1Gi}  # ovn-ic has a copy of the cluster's ports
          volumeMounts:
            - {name: run, mountPath: /run/ovn}
            {{- include "ovnloom.tlsMount" . | nindent 12 }}
      volumes:
        - {name: run, emptyDir: {medium: Memory}}
        {{- include "ovnloom.tlsVolume" . | nindent 8 }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: ovn-ic-status}  # ovn-ic-controller fills it, and so needs no right to create ConfigMaps
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: ovn-ic-controller}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: "system:ovn-ic-controller"}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [ovn-ic-config], verbs: [list, watch]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [ovn-ic-status], verbs: [list, watch, patch]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [ovn-ic-tls], verbs: [list, watch, patch, delete]}  # OwnerReferencesPermissionEnforcement requires delete to set an owner
  - {apiGroups: [""], resources: [serviceaccounts], resourceNames: [ovn-ic-controller], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "system:ovn-ic-controller"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "system:ovn-ic-controller"}
subjects: [{kind: ServiceAccount, name: ovn-ic-controller, namespace: "{{ .Values.namespace }}"}]
{{- if eq (toString $settings.server) "true" }}
{{- $members := splitList "," (include "ovnloom.members" .) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-ic-server
  labels: {app: ovn-ic-server}
spec:
  replicas: {{ len $members }}  # one beside each member of ovn-central
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}  # a member's ports and files are its node's
  selector:
    matchLabels: {app: ovn-ic-server}
  template:
    metadata:
      labels: {app: ovn-ic-server, component: network, type: infra}
    spec:
      hostNetwork: true
      priorityClassName: system-cluster-critical
      automountServiceAccountToken: false
      tolerations: [{operator: Exists}]
      affinity:
        {{- include "ovnloom.onMasters" . | nindent 8 }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: ovn-ic-server}
      terminationGracePeriodSeconds: 30
      containers:
        - name: ovn-ic-server
          command: [{{ include "ovnloom.imageGuard" . }}/kube-ovn/start-ic-db.sh]
          securityContext:
            runAsUser: 0  # the database folder on the node is root's
            seLinuxOptions: {type: spc_t}
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            - {name: NODE_IPS, value: {{ join "," $members | quote }}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: ENABLE_SSL, value: {{ $tls | quote }}}
            - {name: PROBE_PORT, value: "10671"}
            - {name: TS_NUM, value: {{ $settings.transitSwitches | default 1 | int64 | quote }}}
          readinessProbe:
            httpGet: {host: 127.0.0.1, port: 10671, path: /ready}
            periodSeconds: 5
            timeoutSeconds: 15
            failureThreshold: 6
          resources:
            requests: {cpu: 10m, memory: 50Mi}
            limits: {memory: 500Mi}
          volumeMounts:
            - {name: databases, mountPath: /etc/ovn}
            - {name: run, mountPath: /run/ovn}
            {{- if $tls }}
            - {name: ic-tls, mountPath: /var/run/ic-tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: databases, hostPath: {path: {{ .Values.OVN_DIR }}/ic, type: DirectoryOrCreate}}
        - {name: run, emptyDir: {medium: Memory}}
        {{- if $tls }}
        - {name: ic-tls, secret: {secretName: ovn-ic-server-tls, defaultMode: 0400}}
        {{- end }}
{{- if and $tls (lookup "v1" "Node" "" "").items }}
{{- $kept := lookup "v1" "Secret" .Values.namespace "ovn-ic-server-tls" }}
{{- if or (not $kept) (dig "metadata" "labels" "ovnloom.io/plugin" "" $kept) }}
---
# Made once and kept. One that somebody else has made is left alone.
apiVersion: v1
kind: Secret
metadata: {name: ovn-ic-server-tls}
type: Opaque
data:
{{- if $kept }}
  {{- toYaml $kept.data | nindent 2 }}
{{- else }}
{{- $ca := genCA "ovnloom CA of joined clusters" 3650 }}
{{- $pair := genSignedCert "ovn-ic-server" nil (list "ovn-ic-server") 3650 $ca }}
  ca.crt: {{ $ca.Cert | b64enc }}
  ca.key: {{ $ca.Key | b64enc }}
  tls.crt: {{ $pair.Cert | b64enc }}
  tls.key: {{ $pair.Key | b64enc }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
