{{- /* Read-only copies of OVN's databases, for flows and page. Not a part of ovn-central, so that it has its own memory limit, and comes and goes without
a restart of the databases. */}}
{{- if include "ovnloom.hasReaders" . }}
{{- $limits := pick ((index .Values "ovn-central").limits | default dict) "memory" }}
{{- $late := include "ovnloom.lateRequests" (list . (dict "requests" (dict "cpu" "10m" "memory" "30Mi") "limits" $limits)) | fromYaml }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-reader
  namespace: {{ .Values.namespace }}
  labels: {app: ovn-reader}
spec:
  replicas: {{ len (splitList "," (include "ovnloom.members" .)) }}  # one beside each member of ovn-central
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}  # its port is its node's
  selector:
    matchLabels: {app: ovn-reader}
  template:
    metadata:
      labels: {app: ovn-reader, component: network, type: infra}
      {{- with $late.annotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      hostNetwork: true
      priorityClassName: system-cluster-critical
      automountServiceAccountToken: false
      nodeSelector: {kubernetes.io/os: linux}
      {{- include "ovnloom.podBasics" . | nindent 6 }}
      affinity:
        {{- include "ovnloom.onMasters" . | nindent 8 }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: ovn-reader}
      terminationGracePeriodSeconds: 5
      containers:
        - name: ovn-reader
          {{- include "ovnloom.containerImage" . | nindent 10 }}
          command: [/kube-ovn/start-reader.sh]
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 0  # the sockets of ovn-central are for root and its group
            seLinuxOptions: {type: spc_t}  # the type of ovn-central, whose sockets it uses
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: POD_IPS
              valueFrom: {fieldRef: {fieldPath: status.podIPs}}
            - {name: ENABLE_SSL, value: {{ .Values.networking.ENABLE_SSL | quote }}}
            - {name: ENABLE_BIND_LOCAL_IP, value: {{ .Values.func.ENABLE_BIND_LOCAL_IP | quote }}}
            - {name: PROBE_PORT, value: "10677"}
            {{- include "ovnloom.logLevel" (list . "ovn-central") | nindent 12 }}
          ports:
            - {name: ovsdb, containerPort: 10675, protocol: TCP}
          startupProbe:  # ten minutes, for a starved node
            httpGet: {host: 127.0.0.1, port: 10677, path: /live}
            periodSeconds: 2
            timeoutSeconds: 15
            failureThreshold: 300
          readinessProbe:
            httpGet: {host: 127.0.0.1, port: 10677, path: /ready}
            periodSeconds: 10
            timeoutSeconds: 15
          livenessProbe:
            httpGet: {host: 127.0.0.1, port: 10677, path: /live}
            periodSeconds: 30
            timeoutSeconds: 15
            failureThreshold: 5
          resources: {{ toJson $late.resources }}
          volumeMounts:
            - {name: run, mountPath: /run/ovn, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- include "ovnloom.tlsMount" . | nindent 12 }}
      volumes:
        - {name: run, hostPath: {path: /run/ovn-central, type: DirectoryOrCreate}}
        - {name: tmp, emptyDir: {medium: Memory}}
        {{- include "ovnloom.readerTlsVolume" . | nindent 8 }}
{{- end }}
