{{- if dig "fqdn" "enabled" false (include "ovnloom.pluginSettings" (list . "acl") | fromYaml) }}
{{- $scheme := ternary "HTTPS" "HTTP" (not (not .Values.func.SECURE_SERVING)) }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-ovn-fqdn
  labels: {app: kube-ovn-fqdn}
spec:
  updateStrategy:  # its backup is the agent, which may restart at the same time
    rollingUpdate: {maxUnavailable: 0, maxSurge: 10%}
  selector:
    matchLabels: {app: kube-ovn-fqdn}
  template:
    metadata:
      labels: {app: kube-ovn-fqdn, component: network, type: infra}
    spec:
      priorityClassName: system-node-critical
      serviceAccountName: kube-ovn-fqdn
      {{- include "ovnloom.onNodes" . | nindent 6 }}
      terminationGracePeriodSeconds: 3
      containers:
        - name: fqdn
          command:
            - ovnloom
            - acl
            - fqdn
            {{- if .Values.func.SECURE_SERVING }}
            - --secure-serving
            {{- end }}
          securityContext:
            runAsUser: 0  # for the sockets of the switch
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            seLinuxOptions: {type: spc_t}  # for the folders of the node
            capabilities:
              drop: [ALL]
              add: [DAC_OVERRIDE]  # Kube-OVN gives /run/openvswitch to nobody
          ports:
            - {name: metrics, containerPort: 10678, protocol: TCP}
          startupProbe:  # ten minutes, for a starved node
            httpGet: {path: /healthz, port: 10678, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          readinessProbe:
            httpGet: {path: /readyz, port: 10678, scheme: {{ $scheme }}}
            periodSeconds: 3
            timeoutSeconds: 5
          livenessProbe:  # while it hangs, its Pods get no responses; on a starved node, a restart would lose some too
            httpGet: {path: /healthz, port: 10678, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 10  # the kubelet waits no longer for a TLS handshake
            failureThreshold: 4
          resources:
            requests: {cpu: 50m, memory: 80Mi}
            limits: {memory: 400Mi}
          volumeMounts:
            - {name: run-openvswitch, mountPath: /run/openvswitch}
            - {name: run-ovn, mountPath: /run/ovn, readOnly: true}
      volumes:
        - {name: run-openvswitch, hostPath: {path: /run/openvswitch, type: DirectoryOrCreate}}
        - {name: run-ovn, hostPath: {path: /run/ovn, type: DirectoryOrCreate}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: kube-ovn-fqdn}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "system:kube-ovn-fqdn"}
rules:
  - {apiGroups: [""], resources: [namespaces, pods], verbs: [list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - {apiGroups: [ovnloom.io], resources: [fqdn-rule-sets], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:kube-ovn-fqdn"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kube-ovn-fqdn"}
subjects:
  - {kind: ServiceAccount, name: kube-ovn-fqdn, namespace: {{ .Values.namespace }}}
  - {kind: ServiceAccount, name: kube-ovn-cni, namespace: {{ .Values.namespace }}}
---
{{ include "ovnloom.metricsService" (list . "kube-ovn-fqdn" 10678) }}
{{- if .Values.func.SECURE_SERVING }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:kube-ovn-fqdn:callers"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:ovn:callers"}
subjects: [{kind: ServiceAccount, name: kube-ovn-fqdn, namespace: {{ .Values.namespace }}}]
{{- end }}
{{- end }}
