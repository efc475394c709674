{{- /* After `helm uninstall`: a pod on each node takes off what the product left there (cleanup-node.py); the Job waits for all of
them, and when it has ended Helm deletes these hooks. `helm uninstall --no-hooks` leaves the nodes as they are.

Who renders without a cluster gets them only on demand: `helm template | kubectl apply -f -` knows no hooks, and would clean nodes at once. */}}
{{- if or (eq (toString .Values.cleanup.enabled) "always") (and .Values.cleanup.enabled (lookup "v1" "Node" "" "").items) }}
{{- $annotations := dict "helm.sh/hook" "post-delete" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $encryption := include "ovnloom.enabled" (list . "encryption") }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovnloom-cleanup
  namespace: {{ .Values.namespace }}
  annotations: {{ toJson (merge (dict "helm.sh/hook-weight" "-5") $annotations) }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovnloom-cleanup
  namespace: {{ .Values.namespace }}
  annotations: {{ toJson (merge (dict "helm.sh/hook-weight" "-5") $annotations) }}
rules:
  - apiGroups: [apps]
    resources: [daemonsets]
    resourceNames: [ovnloom-cleanup]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, delete]  # to see which nodes are dead, and to delete pods of plugins that cannot end without the CNI plugin
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovnloom-cleanup
  namespace: {{ .Values.namespace }}
  annotations: {{ toJson (merge (dict "helm.sh/hook-weight" "-5") $annotations) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovnloom-cleanup}
subjects:
  - {kind: ServiceAccount, name: ovnloom-cleanup, namespace: {{ .Values.namespace }}}
{{- if $encryption }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovnloom-cleanup
  annotations: {{ toJson (merge (dict "helm.sh/hook-weight" "-5") $annotations) }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, patch]  # to remove the label and annotations of encryption
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovnloom-cleanup
  annotations: {{ toJson (merge (dict "helm.sh/hook-weight" "-5") $annotations) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovnloom-cleanup}
subjects:
  - {kind: ServiceAccount, name: ovnloom-cleanup, namespace: {{ .Values.namespace }}}
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovnloom-cleanup
  namespace: {{ .Values.namespace }}
  annotations: {{ toJson (merge (dict "helm.sh/hook-weight" "0") $annotations) }}
spec:
  selector:
    matchLabels: {app: ovnloom-cleanup}
  template:
    metadata:
      labels: {app: ovnloom-cleanup}
    spec:
      hostNetwork: true
      hostPID: true  # it waits until the daemons have ended
      serviceAccountName: ovnloom-cleanup
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      nodeSelector: {kubernetes.io/os: linux}
      {{- include "ovnloom.podBasics" . | nindent 6 }}
      terminationGracePeriodSeconds: 0
      initContainers:
        - name: clean
          {{- include "ovnloom.containerImage" . | nindent 10 }}
          command: [/kube-ovn/cleanup-node.py]
          securityContext:
            privileged: true  # taps, the kernel's datapath, the node's folders
          volumeMounts:
            - {name: cni-conf, mountPath: /host/cni-conf}
            - {name: openvswitch, mountPath: /host/openvswitch}
            - {name: ovn, mountPath: /host/ovn}
            - {name: run-openvswitch, mountPath: /host/run-openvswitch}
            - {name: run-ovn, mountPath: /host/run-ovn}
            - {name: run-central, mountPath: /host/run-central}
            - {name: dbus, mountPath: /run/dbus}
            - {name: networkd, mountPath: /run/systemd/network}
            {{- include "ovnloom.logMounts" (list . "openvswitch" "ovn") | replace "mountPath: /var/log/" "mountPath: /host/log-" | nindent 12 }}
        {{- include "ovnloom.removeCni" . | nindent 8 }}
      containers:
        - name: done
          {{- include "ovnloom.containerImage" . | nindent 10 }}
          command: [sleep, infinity]
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        - {name: cni-conf, hostPath: {path: {{ .Values.cni_conf.CNI_CONF_DIR }}, type: DirectoryOrCreate}}
        {{- include "ovnloom.cniVolume" . | nindent 8 }}
        - {name: openvswitch, hostPath: {path: {{ .Values.OPENVSWITCH_DIR }}, type: DirectoryOrCreate}}
        - {name: ovn, hostPath: {path: {{ .Values.OVN_DIR }}, type: DirectoryOrCreate}}
        - {name: run-openvswitch, hostPath: {path: /run/openvswitch, type: DirectoryOrCreate}}
        - {name: run-ovn, hostPath: {path: /run/ovn, type: DirectoryOrCreate}}
        - {name: run-central, hostPath: {path: /run/ovn-central, type: DirectoryOrCreate}}
        # where it tells the host's NetworkManager or systemd-networkd to manage the NICs of physical networks again
        - {name: dbus, hostPath: {path: /run/dbus, type: DirectoryOrCreate}}
        - {name: networkd, hostPath: {path: /run/systemd/network, type: DirectoryOrCreate}}
        {{- include "ovnloom.logVolumes" (list . "openvswitch" "ovn") | nindent 8 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: ovnloom-cleanup
  namespace: {{ .Values.namespace }}
  annotations: {{ toJson (merge (dict "helm.sh/hook-weight" "5") $annotations) }}
spec:
  backoffLimit: 3
  template:
    metadata:
      labels: {app: ovnloom-cleanup-wait}
    spec:
      hostNetwork: true  # there is no pod network any more
      serviceAccountName: ovnloom-cleanup
      automountServiceAccountToken: true
      restartPolicy: OnFailure
      nodeSelector: {kubernetes.io/os: linux}
      {{- include "ovnloom.anywhere" . | nindent 6 }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: wait
          {{- include "ovnloom.containerImage" . | nindent 10 }}
          command: [/kube-ovn/await-cleanup.py, {{ .Values.namespace }}, ovnloom-cleanup{{ if $encryption }}, --encryption{{ end }}]
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
{{- end }}
