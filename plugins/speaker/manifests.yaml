{{- $speaker := dict }}
{{- range include "ovnloom.pluginList" . | fromYamlArray }}{{ if kindIs "map" . }}{{ $speaker = get . "speaker" | default $speaker }}{{ end }}{{ end }}
{{- $rights := list }}
{{- if $speaker.passivemode }}{{ $rights = append $rights "NET_BIND_SERVICE" }}{{ end }}{{/* port 179 */}}
{{- if $speaker.enableBfd }}{{ $rights = append $rights "NET_ADMIN" }}{{ end }}{{/* the priority of its packets */}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-ovn-speaker
  labels: {app: kube-ovn-speaker}
spec:
  selector:
    matchLabels: {app: kube-ovn-speaker}
  template:
    metadata:
      labels: {app: kube-ovn-speaker, component: network, type: infra}
    spec:
      hostNetwork: true  # routes lead to the node
      priorityClassName: system-node-critical
      serviceAccountName: kube-ovn-speaker
      nodeSelector: {ovn.kubernetes.io/bgp: "true"}
      terminationGracePeriodSeconds: 10
      securityContext: {fsGroup: 65532}  # it reads the Secret
      containers:
        - name: kube-ovn-speaker
          command:
            - ovnloom
            - speaker
            {{- if .Values.func.SECURE_SERVING }}
            - --secure-serving
            {{- end }}
          {{- with $rights }}
          securityContext:
            runAsUser: 0  # Kubernetes gives rights to no other user
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL], add: {{ toJson . }}}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 10667, protocol: TCP}
          readinessProbe:
            httpGet: {path: /readyz, port: 10667{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 3
            timeoutSeconds: 5
          startupProbe:  # ten minutes, for a starved node
            httpGet: {path: /healthz, port: 10667{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: 10667{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 15
            timeoutSeconds: 10
            failureThreshold: 5
          resources:
            requests: {cpu: 10m, memory: 60Mi}
            limits: {memory: 300Mi}
          volumeMounts:
            - {name: run, mountPath: /run/bird}
            {{- if $speaker.authSecret }}
            - {name: secret, mountPath: /etc/ovnloom-speaker, readOnly: true}
            {{- end }}
      volumes:
        - {name: run, emptyDir: {medium: Memory}}
        {{- with $speaker.authSecret }}
        - {name: secret, secret: {secretName: {{ . }}, defaultMode: 0440}}
        {{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: kube-ovn-speaker}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "system:kube-ovn-speaker"}
rules:
  - apiGroups: [""]
    resources: [pods, namespaces]
    verbs: [list, watch]
  - apiGroups: [kubeovn.io]
    resources: [subnets, ips]
    verbs: [list, watch]
  - apiGroups: [ovnloom.io]
    resources: [bgp-routes]
    verbs: [list, watch]
  {{- if $speaker.learnRoutes }}
  - apiGroups: [ovnloom.io]
    resources: [bgp-speakers]
    verbs: [list, watch]
  - apiGroups: [ovnloom.io]
    resources: [bgp-speakers/status]
    verbs: [patch]  # of its node only, by the policy below
  {{- end }}
  {{- if $speaker.announceClusterIp }}
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch]
  {{- end }}
  {{- if $speaker.neighbors }}
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]  # labels of its own node
  {{- end }}
  {{- if $speaker.nodeRouteEipMode }}
  - apiGroups: [kubeovn.io]
    resources: [iptables-eips]
    verbs: [list, watch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:kube-ovn-speaker"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kube-ovn-speaker"}
subjects:
  - {kind: ServiceAccount, name: kube-ovn-speaker, namespace: {{ .Values.namespace }}}
{{- if $speaker.learnRoutes }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: kube-ovn-speaker-own-node}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [ovnloom.io], apiVersions: ["*"], resources: [bgp-speakers/status], operations: [UPDATE]}
  matchConditions:
    - name: a-speaker
      expression: request.userInfo.username == "system:serviceaccount:{{ .Values.namespace }}:kube-ovn-speaker"
  validations:
    - expression: >-
        "authentication.kubernetes.io/node-name" in request.userInfo.extra &&
        request.name in request.userInfo.extra["authentication.kubernetes.io/node-name"]
      message: a speaker may report only the routes of the Node it runs on
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: kube-ovn-speaker-own-node}
spec:
  policyName: kube-ovn-speaker-own-node
  validationActions: [Deny]
{{- end }}
---
{{ include "ovnloom.metricsService" (list . "kube-ovn-speaker" 10667) }}
{{- if .Values.func.SECURE_SERVING }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:kube-ovn-speaker:callers"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:ovn:callers"}
subjects:
  - {kind: ServiceAccount, name: kube-ovn-speaker, namespace: {{ .Values.namespace }}}
{{- end }}
