# One per node; $$name, $$node, $$port and $$period are filled in.
apiVersion: v1
kind: Pod
metadata:
  name: $name
  labels: {app: a}
spec:
  tolerations: [{operator: Exists, effect: NoExecute}]  # nobody would create it again, and a machine takes long to come back
  nodeName: $node
  terminationGracePeriodSeconds: 0
  containers:
    - name: agnhost
      image: registry.k8s.io/e2e-test-images/agnhost:2.56
      imagePullPolicy: IfNotPresent
      args: [netexec, --http-port=$port]
      ports:
        - containerPort: $port
      readinessProbe:
        httpGet: {path: /healthz, port: $port}
        periodSeconds: $period
        timeoutSeconds: $period
