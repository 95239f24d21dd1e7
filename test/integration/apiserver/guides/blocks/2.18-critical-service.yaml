apiVersion: v1
kind: Service
metadata: { name: critical-service, labels: { metallb-advertise: "true" } }
spec:
  type: LoadBalancer
  loadBalancerIP: 192.168.1.240
  ports: [{ port: 80, targetPort: 8080 }]
  selector: { app: critical-app }
