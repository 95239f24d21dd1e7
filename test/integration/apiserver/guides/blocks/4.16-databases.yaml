apiVersion: v1
kind: Service
metadata:
  name: postgresql-primary-lb
  annotations:
    metallb.io/address-pool: "internal-pool"
    metallb.io/loadBalancerIPs: "10.0.3.110"
    service.beta.kubernetes.io/aws-load-balancer-type: "nlb"
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector: { app: postgresql, role: primary }
  ports: [{ name: postgresql, port: 5432, targetPort: 5432, protocol: TCP }]
---
apiVersion: v1
kind: Service
metadata:
  name: postgresql-readonly-lb
  annotations: { metallb.io/address-pool: "internal-pool", metallb.io/loadBalancerIPs: "10.0.3.111" }
spec:
  type: LoadBalancer
  externalTrafficPolicy: Cluster
  selector: { app: postgresql, role: replica }
  ports: [{ name: postgresql, port: 5432, targetPort: 5432, protocol: TCP }]
