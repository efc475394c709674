{{- $members := splitList "," (include "ovnloom.members" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-central
  namespace: {{ .Values.namespace }}
  labels: {app: ovn-central}
spec:
  replicas: {{ len $members }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}  # a member's ports and files are its node's; the others are a majority meanwhile
  selector:
    matchLabels: {app: ovn-central}
  template:
    metadata:
      labels: {app: ovn-central, component: network, type: infra}
    spec:
      hostNetwork: true
      priorityClassName: system-node-critical  # a new ovs-ovn must not preempt it: it needs the database to become Ready
      serviceAccountName: ovn-central
      nodeSelector: {kubernetes.io/os: linux}
      {{- include "ovnloom.podBasics" . | nindent 6 }}
      affinity:
        {{- include "ovnloom.onMasters" . | nindent 8 }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: ovn-central}
      terminationGracePeriodSeconds: 30
      containers:
        - name: ovn-central
          {{- include "ovnloom.containerImage" . | nindent 10 }}
          command: [{{ include "ovnloom.imageGuard" . }}/kube-ovn/start-db.sh]
          securityContext:
            runAsUser: 0  # Kubernetes gives capabilities to no other user
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            seLinuxOptions: {type: spc_t}  # folders of the node
            capabilities:
              drop: [ALL]
              add: [DAC_OVERRIDE]  # Kube-OVN gave the folders and the databases to another user
            seccompProfile: {type: RuntimeDefault}
          env:
            - {name: NODE_IPS, value: {{ join "," $members | quote }}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: POD_IPS
              valueFrom: {fieldRef: {fieldPath: status.podIPs}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: ENABLE_SSL, value: {{ .Values.networking.ENABLE_SSL | quote }}}
            {{- with (index .Values "ovn-central").extraRelays }}
            - {name: EXTRA_RELAYS, value: {{ int64 . | quote }}}
            {{- end }}
            {{- with .Values.networking.CLUSTER_NAME }}
            - {name: CLUSTER_NAME, value: {{ quote . }}}
            {{- end }}
            - {name: ENABLE_BIND_LOCAL_IP, value: {{ .Values.func.ENABLE_BIND_LOCAL_IP | quote }}}
            - {name: NB_PROBE_INTERVAL, value: {{ .Values.networking.PROBE_INTERVAL | int64 | quote }}}
            - {name: SB_PROBE_INTERVAL, value: {{ .Values.networking.OVN_SB_PROBE_INTERVAL | int64 | quote }}}
            - {name: OVN_NORTHD_PROBE_INTERVAL, value: {{ .Values.networking.OVN_NORTHD_PROBE_INTERVAL | int64 | quote }}}
            - {name: OVN_NORTHD_N_THREADS, value: {{ .Values.networking.OVN_NORTHD_N_THREADS | int64 | quote }}}
            {{- include "ovnloom.logLevel" (list . "ovn-central") | nindent 12 }}
            {{- include "ovnloom.logVariable" . | nindent 12 }}
            {{- if include "ovnloom.canResize" . }}
            - {name: OVNLOOM_LATE_REQUESTS, value: "true"}
            {{- end }}
            - {name: PROBE_PORT, value: "10669"}
            - {name: ELECTION_TIMER, value: {{ .Values.networking.ELECTION_TIMER | int64 | quote }}}
          startupProbe:  # for an hour: a large database on a slow machine, or a member that waits for the others
            httpGet: {host: 127.0.0.1, port: 10669, path: /live}
            periodSeconds: 2
            timeoutSeconds: 15
            failureThreshold: 1800
          readinessProbe:
            httpGet: {host: 127.0.0.1, port: 10669, path: /ready}
            periodSeconds: 3
            timeoutSeconds: 15
            failureThreshold: 4
          livenessProbe:
            httpGet: {host: 127.0.0.1, port: 10669, path: /live}
            periodSeconds: 30
            timeoutSeconds: 15
            failureThreshold: 3
          resources:
            requests: {{ toYaml (index .Values "ovn-central").requests | nindent 14 }}
            limits: {{ toYaml (index .Values "ovn-central").limits | nindent 14 }}
          volumeMounts:
            - {name: ovn, mountPath: /etc/ovn}
            - {name: run, mountPath: /run/ovn}
            - {name: tmp, mountPath: /tmp}
            {{- include "ovnloom.logMounts" (list . "ovn") | nindent 12 }}
            {{- include "ovnloom.tlsMount" . | nindent 12 }}
            {{- include "ovnloom.nodeCaMount" . | nindent 12 }}
            {{- include "ovnloom.devMount" . | nindent 12 }}
      volumes:
        - {name: ovn, hostPath: {path: {{ .Values.OVN_DIR }}, type: DirectoryOrCreate}}
        - {name: run, hostPath: {path: /run/ovn-central, type: DirectoryOrCreate}}  # kube-ovn-monitor reads the sockets; ovs-ovn has /run/ovn
        - {name: tmp, emptyDir: {medium: Memory}}
        {{- include "ovnloom.logVolumes" (list . "ovn") | nindent 8 }}
        {{- include "ovnloom.tlsVolume" . | nindent 8 }}
        {{- include "ovnloom.nodeCaVolume" . | nindent 8 }}
        {{- include "ovnloom.devVolume" . | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ovn-central
  namespace: {{ .Values.namespace }}
spec:
  maxUnavailable: {{ max 1 (div (sub (len $members) 1) 2) }}  # a majority stays; a single member may go, or its node could never be drained
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: ovn-central}
