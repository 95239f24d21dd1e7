apiVersion: v1
kind: Service
metadata:
  name: pinned-service
  annotations:
    metallb.universe.tf/address-pool: production-pool
    metallb.universe.tf/loadBalancerIPs: 192.168.1.241
    metallb.universe.tf/allow-shared-ip: "shared-key"
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  ports: [{ port: 80 }]
  selector: { app: myapp }
