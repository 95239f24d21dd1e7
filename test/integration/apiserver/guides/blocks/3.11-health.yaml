apiVersion: v1
kind: Service
metadata: { name: nginx-service, annotations: { metallb.universe.tf/healthCheckNodePort: "8080" } }
spec:
  selector: { app: nginx }
  ports:
    - { port: 80, targetPort: 80, nodePort: 30080, protocol: TCP, name: http }
    - { port: 443, targetPort: 443, nodePort: 30443, protocol: TCP, name: https }
  type: LoadBalancer
  healthCheckNodePort: 8080
