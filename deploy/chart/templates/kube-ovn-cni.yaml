{{- $encryption := include "ovnloom.enabled" (list . "encryption") }}
{{- $ask := include "ovnloom.askRuntime" . }}
{{- $priority := .Values.cni_conf.CNI_CONFIG_PRIORITY | default "01" | toString }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-ovn-cni
  namespace: {{ .Values.namespace }}
  labels: {app: kube-ovn-cni}
spec:
  minReadySeconds: 5
  updateStrategy:
    rollingUpdate: {maxUnavailable: {{ index .Values "kube-ovn-cni" "maxUnavailable" | default "2%" }}}
  selector:
    matchLabels: {app: kube-ovn-cni}
  template:
    metadata:
      labels: {app: kube-ovn-cni, component: network, type: infra}
      annotations:
        checksum/config: {{ include "ovnloom.config" . | sha256sum }}
        {{- if .Values.packages }}
        kubectl.kubernetes.io/default-container: cni-server
        {{- include "ovnloom.packageChecksum" . | nindent 8 }}
        {{- end }}
    spec:
      hostNetwork: true
      priorityClassName: system-node-critical
      serviceAccountName: kube-ovn-cni
      {{- include "ovnloom.onNodes" . | nindent 6 }}
      terminationGracePeriodSeconds: 3
      initContainers:
        - name: install-cni
          {{- include "ovnloom.containerImage" . | nindent 10 }}
          command: [{{ include "ovnloom.imageGuard" . }}/kube-ovn/install-cni.sh]
          securityContext:
            {{- include "ovnloom.cniRights" . | nindent 12 }}
          resources:
            requests: {cpu: 10m, memory: 20Mi}
          {{- if $ask }}
          restartPolicy: Always  # it stays beside the agent, and follows changes of the node
          env:
            {{- include "ovnloom.cniVariables" . | nindent 12 }}
            - {name: CNI_CONFIG_PRIORITY, value: {{ quote $priority }}}
            - {name: NON_PRIMARY_CNI, value: {{ (include "ovnloom.config" . | fromYaml).cluster.nonPrimaryCni | default false | quote }}}
            - {name: CNI_FINDINGS, value: /run/install-cni/findings.json}
          volumeMounts:
            - {name: node-root, mountPath: /node, mountPropagation: HostToContainer}
            - {name: findings, mountPath: /run/install-cni}
          {{- else }}
          volumeMounts:
            - {name: cni-bin, mountPath: /opt/cni/bin}
          {{- end }}
        {{- include "ovnloom.packageTools" . | nindent 8 }}
      containers:
        - name: cni-server
          {{- include "ovnloom.containerImage" . | nindent 10 }}
          command:
            - /kube-ovn/start-agent.sh
            - --config=/etc/ovnloom/ovnloom.yaml
            - --port=10665
            {{- if .Values.func.SECURE_SERVING }}
            - --secure-serving
            {{- end }}
            {{- with .Values.networking.MTU }}
            - --mtu={{ int . }}
            {{- end }}
            {{- if ne $priority "01" }}
            - --conf-priority={{ $priority }}
            {{- end }}
          securityContext:
            runAsUser: 0
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            appArmorProfile: {type: Unconfined}  # the default profile forbids mount(2), by which sysctls become writable
            seLinuxOptions: {type: spc_t}  # for the same, and for the folders of the node
            capabilities:
              drop: [ALL]
              add:
                - NET_ADMIN  # links, addresses, routes, nftables
                - NET_RAW  # gateway check: ARP and ICMP
                - SYS_ADMIN  # setns(2) into a pod's network namespace
                - DAC_OVERRIDE  # Kubespray may give CNI_CONF_DIR to the user kube, Kube-OVN /run/openvswitch to nobody
          env:
            {{- include "ovnloom.podVariables" . | nindent 12 }}
            {{- include "ovnloom.logLevel" (list . "kube-ovn-cni") | nindent 12 }}
            {{- include "ovnloom.packageVariable" . | nindent 12 }}
            {{- if $ask }}
            - {name: CNI_FINDINGS, value: /run/install-cni/findings.json}
            {{- end }}
            {{- if $encryption }}
            - {name: ENCRYPTION, value: "true"}  # without it, start-agent.sh removes what the plugin has set up
            {{- end }}
          ports:
            - {name: health, containerPort: 10665, protocol: TCP}
          startupProbe:  # a starved node may take minutes to load Python
            httpGet: {path: /healthz, port: 10665{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 450
          readinessProbe:
            httpGet: {path: /readyz, port: 10665{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 3
            timeoutSeconds: 10
          livenessProbe:  # on a starved node a restart takes minutes, and helps nobody
            httpGet: {path: /healthz, port: 10665{{- if .Values.func.SECURE_SERVING }}, scheme: HTTPS{{ end }}}
            periodSeconds: 30
            timeoutSeconds: 25
            failureThreshold: 10
          resources:
            requests: {{ toYaml (index .Values "kube-ovn-cni").requests | nindent 14 }}
            limits: {{ toYaml (index .Values "kube-ovn-cni").limits | nindent 14 }}
          volumeMounts:
            - {name: config, mountPath: /etc/ovnloom, readOnly: true}
            - {name: cni-conf, mountPath: /etc/cni/net.d}
            - {name: run-openvswitch, mountPath: /run/openvswitch}
            - {name: run-ovn, mountPath: /run/ovn}
            - {name: netns, mountPath: /run/netns, mountPropagation: HostToContainer}
            - {name: docker-netns, mountPath: /run/docker/netns, mountPropagation: HostToContainer}
            - {name: xtables-lock, mountPath: /run/xtables.lock}
            - {name: dbus, mountPath: /run/dbus}
            - {name: networkd, mountPath: /run/systemd/network}
            - {name: tmp, mountPath: /tmp}
            {{- if $ask }}
            - {name: findings, mountPath: /run/install-cni, readOnly: true}
            {{- end }}
            {{- if $encryption }}
            - {name: certificate, mountPath: /etc/openvswitch, readOnly: true}
            - {name: wireguard, mountPath: /run/wireguard}
            {{- end }}
            {{- include "ovnloom.devMount" . | nindent 12 }}
            {{- include "ovnloom.packageMount" . | nindent 12 }}
        {{- /* Behind the agent, and none of its init containers: an image that cannot be pulled keeps no node from its network. */}}
        {{- include "ovnloom.packageContainers" (dict "root" . "stay" true) | nindent 8 }}
      volumes:
        - {name: config, configMap: {name: ovnloom-config}}
        {{- include "ovnloom.cniVolume" . | nindent 8 }}
        {{- if $ask }}
        - {name: findings, emptyDir: {medium: Memory}}
        {{- end }}
        - {name: cni-conf, hostPath: {path: {{ .Values.cni_conf.CNI_CONF_DIR }}, type: DirectoryOrCreate}}
        - {name: run-openvswitch, hostPath: {path: /run/openvswitch, type: DirectoryOrCreate}}
        - {name: run-ovn, hostPath: {path: /run/ovn, type: DirectoryOrCreate}}
        - {name: netns, hostPath: {path: /run/netns, type: DirectoryOrCreate}}
        - {name: docker-netns, hostPath: {path: /run/docker/netns, type: DirectoryOrCreate}}  # for cri-dockerd
        - {name: xtables-lock, hostPath: {path: /run/xtables.lock, type: FileOrCreate}}  # who changes the old iptables holds it
        # where it asks the host's NetworkManager or systemd-networkd to leave a NIC alone that a physical network has
        - {name: dbus, hostPath: {path: /run/dbus, type: DirectoryOrCreate}}
        - {name: networkd, hostPath: {path: /run/systemd/network, type: DirectoryOrCreate}}
        - {name: tmp, emptyDir: {medium: Memory}}
        {{- if $encryption }}
        - {name: certificate, hostPath: {path: {{ .Values.OPENVSWITCH_DIR }}, type: DirectoryOrCreate}}  # it signs the node's keys
        - {name: wireguard, hostPath: {path: /run/openvswitch/encryption, type: DirectoryOrCreate}}  # the sockets of wireguard-go
        {{- end }}
        {{- include "ovnloom.devVolume" . | nindent 8 }}
        {{- include "ovnloom.packageVolumes" . | nindent 8 }}
