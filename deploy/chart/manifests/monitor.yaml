# Written by deploy/generate.py from plugins/monitor/manifests.yaml: change them there.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kube-ovn-monitor
  labels: {app: kube-ovn-monitor}
spec:
  replicas: {{ len (splitList "," (include "ovnloom.members" .)) }}  # one beside each member of ovn-central
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}  # its port is its node's
  selector:
    matchLabels: {app: kube-ovn-monitor}
  template:
    metadata:
      labels: {app: kube-ovn-monitor, component: network, type: infra}
    spec:
      hostNetwork: true  # it tells what is wrong when pods have no network
      priorityClassName: system-cluster-critical
      serviceAccountName: kube-ovn-monitor
      automountServiceAccountToken: {{ .Values.func.SECURE_SERVING }}
      tolerations: [{operator: Exists}]
      affinity:
        {{- include "ovnloom.onMasters" . | nindent 8 }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: kube-ovn-monitor}
      terminationGracePeriodSeconds: 5
      containers:
        - name: kube-ovn-monitor
          command:
            - ovnloom
            - monitor
            {{- if .Values.func.SECURE_SERVING }}
            - --secure-serving
            {{- else if ne (include "ovnloom.tenants" .) "trusting" }}
            - --no-names  # any pod can read its page
            {{- end }}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 0  # the sockets of ovn-central are for root and his group
            seLinuxOptions: {type: spc_t}  # the type of ovn-central, whose sockets it uses
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            - {name: ENABLE_BIND_LOCAL_IP, value: {{ .Values.func.ENABLE_BIND_LOCAL_IP | quote }}}
          ports:
            - {name: metrics, containerPort: 10661, protocol: TCP}
          readinessProbe:
            httpGet: {path: /readyz, port: 10661{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 3
            timeoutSeconds: 5
          startupProbe:  # ten minutes, for a starved node
            httpGet: {path: /healthz, port: 10661{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: 10661{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 15
            timeoutSeconds: 10
            failureThreshold: 5
          resources:
            requests: {cpu: 10m, memory: 60Mi}
            limits: {memory: 200Mi}
          volumeMounts:
            - {name: run, mountPath: /run/ovn, readOnly: true}
            - {name: ovn, mountPath: /etc/ovn, readOnly: true}
            {{- include "ovnloom.logMounts" (list . "ovn") | replace "}" ", readOnly: true}" | nindent 12 }}
      volumes:
        - {name: run, hostPath: {path: /run/ovn-central, type: DirectoryOrCreate}}
        - {name: ovn, hostPath: {path: {{ .Values.OVN_DIR }}, type: DirectoryOrCreate}}
        {{- include "ovnloom.logVolumes" (list . "ovn") | nindent 8 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: kube-ovn-monitor}
---
{{ include "ovnloom.metricsService" (list . "kube-ovn-monitor" 10661) }}
{{- if .Values.func.SECURE_SERVING }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:kube-ovn-monitor:callers"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:ovn:callers"}
subjects:
  - {kind: ServiceAccount, name: kube-ovn-monitor, namespace: {{ .Values.namespace }}}
{{- end }}
