{{- $replicas := include "ovnloom.controllerReplicas" . | int }}
{{- $late := dict "resources" (pick (index .Values "kube-ovn-controller") "requests" "limits") }}
{{- if lt $replicas (len (splitList "," (include "ovnloom.members" .))) }}{{/* its next Pod starts on another master, which may be full */}}
{{- $late = include "ovnloom.lateRequests" (list . $late.resources) | fromYaml }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kube-ovn-controller
  namespace: {{ .Values.namespace }}
  labels: {app: kube-ovn-controller}
spec:
  replicas: {{ $replicas }}
  minReadySeconds: 5  # an image that ends at once replaces one pod, not both
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}  # its port is its node's
  selector:
    matchLabels: {app: kube-ovn-controller}
  template:
    metadata:
      labels: {app: kube-ovn-controller, component: network, type: infra}
      annotations:
        checksum/config: {{ include "ovnloom.config" . | sha256sum }}
        {{- with $late.annotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if .Values.packages }}
        kubectl.kubernetes.io/default-container: kube-ovn-controller
        {{- include "ovnloom.packageChecksum" . | nindent 8 }}
        {{- end }}
    spec:
      hostNetwork: true
      priorityClassName: system-cluster-critical
      serviceAccountName: ovn
      nodeSelector: {kubernetes.io/os: linux}
      {{- include "ovnloom.anywhere" . | nindent 6 }}
      affinity:
        {{- include "ovnloom.onMasters" . | nindent 8 }}  # its token and OVN's certificate stay off the other nodes
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: kube-ovn-controller}
      terminationGracePeriodSeconds: 5
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      {{- if .Values.packages }}
      initContainers:
        {{- include "ovnloom.packageTools" . | nindent 8 }}
        {{- include "ovnloom.packageContainers" (dict "root" .) | nindent 8 }}
      {{- end }}
      containers:
        - name: kube-ovn-controller
          {{- include "ovnloom.containerImage" . | nindent 10 }}
          command:
            - ovnloom
            - controller
            - --port=10660
            - --webhook=/var/run/webhook
            - --webhook-port=10664
            - --webhook-private
            {{- if .Values.func.SECURE_SERVING }}
            - --secure-serving
            {{- end }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            # also for the commands that are run in here: ovnloom plan, explain, …
            - {name: OVNLOOM_CONFIG, value: /etc/ovnloom/ovnloom.yaml}
            - {name: OVNLOOM_NB, value: {{ include "ovnloom.remotes" (list . 6641) | quote }}}
            - {name: OVNLOOM_SB, value: {{ include "ovnloom.remotes" (list . 6642) | quote }}}
            {{- if .Values.networking.ENABLE_SSL }}
            - {name: OVNLOOM_TLS, value: /var/run/tls}
            {{- end }}
            {{- include "ovnloom.podVariables" . | nindent 12 }}
            {{- include "ovnloom.logLevel" (list . "kube-ovn-controller") | nindent 12 }}
            {{- include "ovnloom.packageVariable" . | nindent 12 }}
          ports:
            - {name: health, containerPort: 10660, protocol: TCP}
            - {name: webhook, containerPort: 10664, protocol: TCP}
          readinessProbe:
            httpGet: {path: /readyz, port: 10660{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 3
            timeoutSeconds: 5
          startupProbe:  # ten minutes, for a starved node
            httpGet: {path: /healthz, port: 10660{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: 10660{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 15
            timeoutSeconds: 10
            failureThreshold: 5
          resources: {{ toJson $late.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/ovnloom, readOnly: true}
            - {name: webhook, mountPath: /var/run/webhook, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- include "ovnloom.tlsMount" . | nindent 12 }}
            {{- include "ovnloom.devMount" . | nindent 12 }}
            {{- include "ovnloom.packageMount" . | nindent 12 }}
      volumes:
        - {name: config, configMap: {name: ovnloom-config}}
        - {name: webhook, secret: {secretName: kube-ovn-webhook, defaultMode: 0440}}
        - {name: tmp, emptyDir: {medium: Memory}}
        {{- include "ovnloom.tlsVolume" . | nindent 8 }}
        {{- include "ovnloom.devVolume" . | nindent 8 }}
        {{- include "ovnloom.packageVolumes" . | nindent 8 }}
{{- if gt $replicas 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kube-ovn-controller
  namespace: {{ .Values.namespace }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow  # what does not work may not keep a node from being drained
  selector:
    matchLabels: {app: kube-ovn-controller}
{{- end }}
