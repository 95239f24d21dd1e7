apiVersion: v1
kind: Namespace
metadata: { name: global-lb }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: global-lb, namespace: global-lb }
spec:
  replicas: 3
  selector: { matchLabels: { app: global-lb } }
  template:
    metadata: { labels: { app: global-lb } }
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector: { matchExpressions: [{ key: app, operator: In, values: [global-lb] }] }
              topologyKey: kubernetes.io/hostname
      containers:
        - name: nginx
          image: nginx:1.25-alpine
          ports: [{ containerPort: 80, name: http }, { containerPort: 8080, name: health }]
          volumeMounts: [{ name: config, mountPath: /etc/nginx/nginx.conf, subPath: nginx.conf }]
          livenessProbe: { httpGet: { path: /health, port: 8080 }, initialDelaySeconds: 10, periodSeconds: 5 }
          readinessProbe: { httpGet: { path: /health, port: 8080 }, initialDelaySeconds: 5, periodSeconds: 3 }
          resources: { requests: { cpu: 100m, memory: 128Mi }, limits: { cpu: 500m, memory: 256Mi } }
      volumes: [{ name: config, configMap: { name: nginx-global-lb } }]
---
apiVersion: v1
kind: Service
metadata:
  name: global-lb
  namespace: global-lb
  annotations: { metallb.universe.tf/loadBalancerIPs: 192.168.100.200 }
spec:
  type: LoadBalancer
  selector: { app: global-lb }
  ports: [{ port: 80, targetPort: 80, protocol: TCP }]
