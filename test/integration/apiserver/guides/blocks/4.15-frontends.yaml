apiVersion: v1
kind: Service
metadata:
  name: web-frontend-lb
  annotations:
    metallb.io/address-pool: "external-pool"
    metallb.io/loadBalancerIPs: "192.168.1.100"
    metallb.io/allow-shared-ip: "web-frontend"
  labels: { metallb.io/class: "external" }
spec:
  type: LoadBalancer
  loadBalancerClass: "metallb.io/external"
  externalTrafficPolicy: Local
  sessionAffinity: ClientIP
  sessionAffinityConfig: { clientIP: { timeoutSeconds: 10800 } }
  selector: { app: web-frontend, tier: frontend }
  ports:
    - { name: https, port: 443, targetPort: 8443, protocol: TCP }
    - { name: http, port: 80, targetPort: 8080, protocol: TCP }
---
apiVersion: v1
kind: Service
metadata:
  name: api-gateway-lb
  annotations: { metallb.io/address-pool: "internal-pool", metallb.io/allow-shared-ip: "api-services" }
  labels: { metallb.io/class: "internal" }
spec:
  type: LoadBalancer
  loadBalancerClass: "metallb.io/internal"
  externalTrafficPolicy: Cluster
  selector: { app: api-gateway, tier: api }
  ports:
    - { name: api, port: 8080, targetPort: 8080, protocol: TCP }
    - { name: grpc, port: 9090, targetPort: 9090, protocol: TCP }
