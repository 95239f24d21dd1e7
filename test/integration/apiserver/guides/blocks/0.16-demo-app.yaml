apiVersion: apps/v1
kind: Deployment
metadata: { name: demo-app, namespace: default }
spec:
  replicas: 3
  selector: { matchLabels: { app: demo-app } }
  template:
    metadata: { labels: { app: demo-app } }
    spec:
      containers:
        - name: demo-app
          image: hashicorp/http-echo:0.2.3
          args: ["-text=Hello from $(CLUSTER_NAME)"]
          env:
            - name: CLUSTER_NAME
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
          ports: [{ containerPort: 5678 }]
          resources: { requests: { cpu: 50m, memory: 64Mi }, limits: { cpu: 100m, memory: 128Mi } }
          readinessProbe: { httpGet: { path: /, port: 5678 }, initialDelaySeconds: 5, periodSeconds: 3 }
          livenessProbe: { httpGet: { path: /, port: 5678 }, initialDelaySeconds: 10, periodSeconds: 10 }
---
apiVersion: v1
kind: Service
metadata:
  name: demo-app
  namespace: default
  annotations:
    external-dns.alpha.kubernetes.io/hostname: demo.example.com
    metallb.universe.tf/address-pool: cluster-a-pool
spec:
  type: LoadBalancer
  selector: { app: demo-app }
  ports: [{ port: 80, targetPort: 5678, protocol: TCP }]
