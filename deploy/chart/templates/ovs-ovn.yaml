{{- $update := (index .Values "ovs-ovn").updateStrategy | default dict }}
{{- $how := $update.type | default "RollingUpdate" }}
{{- $modules := not .Values.DISABLE_MODULES_MANAGEMENT }}
{{- $late := include "ovnloom.lateRequests" (list . (pick (index .Values "ovs-ovn") "requests" "limits")) | fromYaml }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovs-ovn
  namespace: {{ .Values.namespace }}
  labels: {app: ovs}
spec:
  updateStrategy:
    type: {{ $how }}
    {{- if eq $how "RollingUpdate" }}
    # The new Pod starts beside the old one and takes the switch over; the old one goes when the new one is Ready.
    rollingUpdate: {maxSurge: {{ $update.maxUnavailable | default 1 }}, maxUnavailable: 0}
    {{- end }}
  selector:
    matchLabels: {app: ovs}
  template:
    metadata:
      labels: {app: ovs, component: network, type: infra}
      {{- with $late.annotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      hostNetwork: true
      hostPID: true  # ovs-appctl finds a daemon by its process id, from the other pods too; the next Pod ends this one's daemons
      priorityClassName: system-node-critical
      serviceAccountName: ovn-ovs
      automountServiceAccountToken: {{ .Values.networking.ENABLE_SSL }}  # it names the node: the node's certificate is asked for with it
      {{- include "ovnloom.onNodes" . | nindent 6 }}
      terminationGracePeriodSeconds: 90  # SUCCESSOR_TIMEOUT, then NICs go back and flows are saved
      containers:
        - name: openvswitch
          {{- include "ovnloom.containerImage" . | nindent 10 }}
          command: [{{ include "ovnloom.imageGuard" . }}/kube-ovn/start-ovs.sh]
          securityContext:
            {{- if or (eq .Values.networking.DATAPATH_TYPE "netdev") (index .Values "ovs-ovn").privileged }}
            privileged: true  # netdev needs /dev/net/tun: devices are given to privileged containers only
            {{- else }}
            runAsUser: 0
            allowPrivilegeEscalation: false
            seLinuxOptions: {type: spc_t}  # folders of the node, and its modules
            capabilities:
              drop: [ALL]
              add:
                - NET_ADMIN  # the kernel's datapath and its tunnels
                - NET_BROADCAST  # news of NICs in pods' network namespaces
                - NET_RAW
                {{- if $modules }}
                - SYS_MODULE  # openvswitch, geneve, vxlan
                {{- end }}
                - DAC_OVERRIDE  # Kube-OVN gave the node's folders to another user
                - KILL  # a takeover ends the daemons of that user
                - CHOWN  # and lets its switch use our database until then
            {{- end }}
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: POD_IPS
              valueFrom: {fieldRef: {fieldPath: status.podIPs}}
            - name: POD_UID
              valueFrom: {fieldRef: {fieldPath: metadata.uid}}
            - name: POD_GENERATION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-generation']"}}
            - {name: SUCCESSOR_TIMEOUT, value: "20"}
            - {name: PROBE_PORT, value: "10668"}
            {{- if not $modules }}
            - {name: DISABLE_MODULES_MANAGEMENT, value: "true"}
            {{- end }}
            - {name: NODE_IPS, value: {{ include "ovnloom.members" . | quote }}}
            - {name: ENABLE_SSL, value: {{ .Values.networking.ENABLE_SSL | quote }}}
            {{- with (index .Values "ovn-central").extraRelays }}
            - {name: EXTRA_RELAYS, value: {{ int64 . | quote }}}
            {{- end }}
            {{- with .Values.networking.CLUSTER_NAME }}
            - {name: CLUSTER_NAME, value: {{ quote . }}}
            {{- end }}
            {{- include "ovnloom.logLevel" (list . "ovs-ovn") | nindent 12 }}
            {{- include "ovnloom.logVariable" . | nindent 12 }}
            - {name: IFACE, value: {{ .Values.networking.IFACE | quote }}}
            - {name: DATAPATH_TYPE, value: {{ .Values.networking.DATAPATH_TYPE | quote }}}
            {{- if .Values.cni_conf.NON_PRIMARY_CNI }}
            - {name: NON_PRIMARY_CNI, value: "true"}
            {{- end }}
            - {name: TUNNEL_TYPE, value: {{ .Values.networking.TUNNEL_TYPE | quote }}}
            {{- if eq (toString .Values.networking.OVN_MONITOR_ALL) "false" }}
            - {name: OVN_MONITOR_ALL, value: "false"}
            {{- end }}
            - {name: OVN_REMOTE_PROBE_INTERVAL, value: {{ .Values.networking.OVN_REMOTE_PROBE_INTERVAL | int64 | quote }}}
            - {name: OVN_REMOTE_OPENFLOW_INTERVAL, value: {{ .Values.networking.OVN_REMOTE_OPENFLOW_INTERVAL | int64 | quote }}}
          # A program, because the old and the new Pod share the node's ports. It blocks until this Pod is ready, so it usually runs once.
          startupProbe:  # for an hour, because a restart would not bring the databases nearer
            exec: {command: [/kube-ovn/probes.py, switch, started]}
            periodSeconds: 2
            timeoutSeconds: 100
            failureThreshold: 72
          readinessProbe:
            httpGet: {host: 127.0.0.1, port: 10668, path: /ready}
            periodSeconds: 5
            timeoutSeconds: 15
            failureThreshold: 3
          livenessProbe:
            httpGet: {host: 127.0.0.1, port: 10668, path: /live}
            periodSeconds: 30
            timeoutSeconds: 15
            failureThreshold: 3
          resources: {{ toJson $late.resources }}
          volumeMounts:
            {{- if $modules }}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
            {{- end }}
            - {name: conf, mountPath: /etc/openvswitch}
            - {name: run-openvswitch, mountPath: /run/openvswitch}
            - {name: run-ovn, mountPath: /run/ovn}
            - {name: netns, mountPath: /run/netns, mountPropagation: HostToContainer}
            {{- include "ovnloom.logMounts" (list . "openvswitch" "ovn") | nindent 12 }}
            {{- if .Values.networking.ENABLE_SSL }}
            - {name: former-tls, mountPath: /var/run/former-tls, readOnly: true}
            {{- end }}
      volumes:
        {{- if $modules }}
        - {name: modules, hostPath: {path: /lib/modules, type: DirectoryOrCreate}}
        {{- end }}
        - {name: conf, hostPath: {path: {{ .Values.OPENVSWITCH_DIR }}, type: DirectoryOrCreate}}
        - {name: run-openvswitch, hostPath: {path: /run/openvswitch, type: DirectoryOrCreate}}
        - {name: run-ovn, hostPath: {path: /run/ovn, type: DirectoryOrCreate}}
        - {name: netns, hostPath: {path: /run/netns, type: DirectoryOrCreate}}
        {{- include "ovnloom.logVolumes" (list . "openvswitch" "ovn") | nindent 8 }}
        {{- if .Values.networking.ENABLE_SSL }}
        - {name: former-tls, secret: {secretName: kube-ovn-former-tls, optional: true, defaultMode: 0400}}
        {{- end }}
