apiVersion: v1
kind: Service
metadata:
  name: test-lb-service
  namespace: default
  annotations: { metallb.universe.tf/address-pool: primary-pool }
spec: { type: LoadBalancer, selector: { app: test-app }, ports: [{ port: 80, targetPort: 8080 }] }
