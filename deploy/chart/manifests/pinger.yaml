# Written by deploy/generate.py from plugins/pinger/manifests.yaml: change them there.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-ovn-pinger
  labels: {app: kube-ovn-pinger}
spec:
  updateStrategy:
    rollingUpdate: {maxUnavailable: 10%}
  selector:
    matchLabels: {app: kube-ovn-pinger}
  template:
    metadata:
      labels: {app: kube-ovn-pinger, component: network, type: infra}
    spec:
      serviceAccountName: kube-ovn-pinger
      terminationGracePeriodSeconds: 1
      securityContext:
        sysctls: [{name: net.ipv4.ping_group_range, value: "65532 65532"}]  # it pings without any rights
      containers:
        - name: pinger
          command:
            - ovnloom
            - pinger
            {{- if .Values.func.SECURE_SERVING }}
            - --secure-serving
            {{- else if ne (include "ovnloom.tenants" .) "trusting" }}
            - --no-names  # any pod can read its page
            {{- end }}
          env:
            - name: HOST_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
          ports:
            - {name: metrics, containerPort: 8080, protocol: TCP}
          readinessProbe:
            tcpSocket: {port: 8080}  # the kubelet has no token, and asks from another network
            periodSeconds: 3
            timeoutSeconds: 5
          startupProbe:  # ten minutes, for a starved node
            tcpSocket: {port: 8080}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          livenessProbe:
            tcpSocket: {port: 8080}
            periodSeconds: 15
            timeoutSeconds: 10
            failureThreshold: 5
          resources:
            requests: {cpu: 10m, memory: 60Mi}
            limits: {memory: 200Mi}
          volumeMounts:
            - {name: peers, mountPath: /etc/podinfo, readOnly: true}
            - {name: switch, mountPath: /run/openvswitch/pinger, readOnly: true}  # where kube-ovn-cni tells how the switch is doing
      volumes:
        - name: peers
          downwardAPI:
            items: [{path: peers, fieldRef: {fieldPath: "metadata.annotations['ovn.kubernetes.io/pinger_peers']"}}]
        - {name: switch, hostPath: {path: /run/openvswitch/pinger, type: DirectoryOrCreate}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: kube-ovn-pinger}
---
{{ include "ovnloom.metricsService" (list . "kube-ovn-pinger" 8080) }}
{{- if .Values.func.SECURE_SERVING }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:kube-ovn-pinger:callers"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:ovn:callers"}
subjects:
  - {kind: ServiceAccount, name: kube-ovn-pinger, namespace: {{ .Values.namespace }}}
{{- end }}
