apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: internal-pool, namespace: metallb-system }
spec:
  addresses: [10.0.3.100-10.0.3.130]
  serviceAllocation:
    priority: 100
    namespaces: [default, applications]
    serviceSelectors: [{ matchLabels: { metallb.io/class: "internal" } }]
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: external-pool, namespace: metallb-system }
spec:
  addresses: [192.168.1.100-192.168.1.130]
  serviceAllocation: { priority: 100, serviceSelectors: [{ matchLabels: { metallb.io/class: "external" } }] }
---
apiVersion: v1
kind: Service
metadata:
  name: internal-app
  labels: { metallb.io/class: "internal" }
  annotations: { metallb.io/address-pool: "internal-pool" }
spec:
  type: LoadBalancer
  loadBalancerClass: "metallb.io/internal"
  selector: { app: internal-app }
  ports: [{ port: 80, targetPort: 8080 }]
