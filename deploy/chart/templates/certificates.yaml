{{- /* Who renders without a cluster (`helm template`, Argo CD) cannot see the certificates that are there, and would make others each time. So two Jobs
make what is missing (certificates.py). Their annotations are Argo CD's, not Helm's: `helm template --no-hooks | kubectl apply -f -` applies them too.

The Jobs run where the databases do, for these nodes have the keys anyway. Their account reads no Secret: what is there they have as files. What it may
write is said by the policies below. */}}
{{- if not (lookup "v1" "Node" "" "").items }}
{{- $policy := dict "argocd.argoproj.io/hook-delete-policy" "BeforeHookCreation" }}
{{- $before := merge (dict "argocd.argoproj.io/hook" "PreSync") $policy | toJson }}
{{- $policies := merge (dict "argocd.argoproj.io/hook" "PreSync" "argocd.argoproj.io/sync-wave" "-1") $policy | toJson }}{{/* in force before the Jobs */}}
{{- $account := printf "{name: the-jobs, expression: \"request.userInfo.username == 'system:serviceaccount:%s:kube-ovn-certificates'\"}" .Values.namespace }}
{{- $secrets := ternary (list "kube-ovn-former-tls" "kube-ovn-tls" "kube-ovn-node-ca" "kube-ovn-webhook") (list "kube-ovn-webhook") .Values.networking.ENABLE_SSL }}
{{- if (.Values.certificates | default dict).databases }}{{ $secrets = without $secrets "kube-ovn-former-tls" "kube-ovn-tls" }}{{ end }}
{{- if and .Values.networking.ENABLE_SSL (include "ovnloom.hasReaders" .) }}{{ $secrets = append $secrets "kube-ovn-reader-tls" }}{{ end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-ovn-certificates
  namespace: {{ .Values.namespace }}
  annotations: {{ $before }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-ovn-certificates
  namespace: {{ .Values.namespace }}
  annotations: {{ $before }}
rules:  # none of them answers with what a Secret holds
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]  # RBAC cannot bind a create to a name
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: {{ toJson $secrets }}
    verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-ovn-certificates
  annotations: {{ $before }}
rules:
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [kube-ovn-webhook]
    verbs: [patch]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kube-ovn-certificates
  annotations: {{ $policies }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [secrets]
        operations: [CREATE, UPDATE]
  matchConditions:
    - {{ $account }}
  validations:
    - expression: object.metadata.name in {{ toJson $secrets }} && object.type in ["Opaque", "kubernetes.io/tls"]
      message: kube-ovn-certificates may make only the Secrets of ovnloom's own certificates
    - expression: >-
        oldObject == null || (object.?data == oldObject.?data &&
        !("argocd.argoproj.io/sync-options" in oldObject.metadata.?annotations.orValue({})))
      message: kube-ovn-certificates may tell Argo CD once that a Secret is to be kept, and change nothing else of it
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kube-ovn-certificates-webhook
  annotations: {{ $policies }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: [v1]
        resources: [validatingwebhookconfigurations]
        operations: [UPDATE]
  matchConditions:
    - {{ $account }}
  validations:
    - expression: >-
        size(object.webhooks) == 1 && !has(object.webhooks[0].clientConfig.url)
        {{- range list "name" "namespace" "port" }} &&
        object.webhooks[0].clientConfig.service.?{{ . }} == oldObject.webhooks[0].clientConfig.service.?{{ . }}
        {{- end }}
        {{- range list "name" "rules" "matchConditions" "matchPolicy" "namespaceSelector" "objectSelector" "failurePolicy" "sideEffects" "timeoutSeconds" }} &&
        object.webhooks[0].?{{ . }} == oldObject.webhooks[0].?{{ . }}
        {{- end }}
      message: kube-ovn-certificates may tell the API server the webhook's authority and path, and change nothing else of it
{{- range list "kube-ovn-certificates" "kube-ovn-certificates-webhook" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ . }}
  annotations: {{ $policies }}
spec:
  policyName: {{ . }}
  validationActions: [Deny]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-ovn-certificates
  namespace: {{ .Values.namespace }}
  annotations: {{ $before }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: kube-ovn-certificates}
subjects:
  - {kind: ServiceAccount, name: kube-ovn-certificates, namespace: {{ .Values.namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:kube-ovn-certificates
  annotations: {{ $before }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kube-ovn-certificates"}
subjects:
  - {kind: ServiceAccount, name: kube-ovn-certificates, namespace: {{ .Values.namespace }}}
{{- range list (list "make" "PreSync" $secrets $secrets) (list "trust" "PostSync" (list (include "ovnloom.webhookPath" .)) (list "kube-ovn-webhook")) }}
{{- $verb := index . 0 }}
{{- $pod := include "ovnloom.certificates" (dict "root" $ "words" (concat (list $verb $.Values.namespace) (index . 2)) "secrets" (index . 3) "mayLack" (eq $verb "make")) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: kube-ovn-certificates-{{ $verb }}-{{ sha256sum $pod | trunc 8 }}  # a Job's pod cannot be changed: another one has another name
  namespace: {{ $.Values.namespace }}
  annotations: {{ merge (dict "argocd.argoproj.io/hook" (index . 1)) $policy | toJson }}
spec:
  backoffLimit: 20
  ttlSecondsAfterFinished: 600  # its token ends with the pod; Argo CD needs a moment to see that it is done
  template: {{- $pod | nindent 4 }}
{{- end }}
{{- end }}

{{- /* The pod of such a Job: (dict "root" . "words" ARGUMENTS "secrets" NAMES "mayLack" true), where it starts without those that are not there. */}}
{{- define "ovnloom.certificates" -}}
metadata:
  labels: {app: kube-ovn-certificates}
spec:
  hostNetwork: true  # there is no pod network yet
  serviceAccountName: kube-ovn-certificates
  automountServiceAccountToken: true
  restartPolicy: OnFailure
  nodeSelector: {kubernetes.io/os: linux}
  affinity:
    {{- include "ovnloom.onMasters" .root | nindent 4 }}
  {{- include "ovnloom.anywhere" .root | nindent 2 }}
  securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: certificates
      {{- include "ovnloom.containerImage" .root | nindent 6 }}
      command: {{ concat (list "/kube-ovn/certificates.py") .words | toJson }}
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- range .secrets }}
        - {name: {{ . }}, mountPath: /var/run/held/{{ . }}, readOnly: true}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {medium: Memory}}
    {{- range .secrets }}
    - {name: {{ . }}, secret: {secretName: {{ . }}, optional: {{ $.mayLack }}, defaultMode: 0440}}
    {{- end }}
{{- end }}
