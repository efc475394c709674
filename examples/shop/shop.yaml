# A shop of ten workloads, for docs/lock-down.md. Each serves HTTP, calls the hosts in its args every two seconds, and logs what came of it.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: workload, namespace: shop}
data:
  run.sh: |
    /agnhost netexec --http-port=8080 >/dev/null 2>&1 &
    for host; do
      until curl -fs -m 5 -o /dev/null "http://$host"; do sleep 1; done
    done
    touch /tmp/started
    while sleep 2; do
      for host; do
        if curl -fsS -m 5 -o /dev/null "http://$host"; then echo "ok $host"; else echo "FAILED $host"; fi
      done
    done
---
apiVersion: v1
kind: Service
metadata: {name: frontend, namespace: shop}
spec: {selector: {app: frontend}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: frontend, namespace: shop}
spec:
  selector: {matchLabels: {app: frontend}}
  template:
    metadata: {labels: {app: frontend}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: [catalog, cart, checkout, search]
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: catalog, namespace: shop}
spec: {selector: {app: catalog}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: catalog, namespace: shop}
spec:
  selector: {matchLabels: {app: catalog}}
  template:
    metadata: {labels: {app: catalog}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: [db, cache]
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: cart, namespace: shop}
spec: {selector: {app: cart}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart, namespace: shop}
spec:
  selector: {matchLabels: {app: cart}}
  template:
    metadata: {labels: {app: cart}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: [cache]
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: checkout, namespace: shop}
spec: {selector: {app: checkout}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: checkout, namespace: shop}
spec:
  selector: {matchLabels: {app: checkout}}
  template:
    metadata: {labels: {app: checkout}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: [cart, payments, orders]
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: search, namespace: shop}
spec: {selector: {app: search}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: search, namespace: shop}
spec:
  selector: {matchLabels: {app: search}}
  template:
    metadata: {labels: {app: search}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: [catalog]
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: orders, namespace: shop}
spec: {selector: {app: orders}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: orders, namespace: shop}
spec:
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: [db, mailer]
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: payments, namespace: shop}
spec: {selector: {app: payments}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: payments, namespace: shop}
spec:
  selector: {matchLabels: {app: payments}}
  template:
    metadata: {labels: {app: payments}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: [api.pay.example.com]
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: mailer, namespace: shop}
spec: {selector: {app: mailer}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: mailer, namespace: shop}
spec:
  selector: {matchLabels: {app: mailer}}
  template:
    metadata: {labels: {app: mailer}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: [mail.example.org]
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec: {selector: {app: db}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db, namespace: shop}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: []
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: cache, namespace: shop}
spec: {selector: {app: cache}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cache, namespace: shop}
spec:
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: workload, configMap: {name: workload}}]
      containers:
        - name: main
          image: registry.k8s.io/e2e-test-images/agnhost:2.56
          command: [sh, /workload/run.sh]
          args: []
          volumeMounts: [{name: workload, mountPath: /workload}]
          readinessProbe: {exec: {command: [test, -e, /tmp/started]}, periodSeconds: 2}
