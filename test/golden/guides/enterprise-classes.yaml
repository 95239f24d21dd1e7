apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: internal-pool, namespace: metallb-system }
spec:
  addresses: [10.0.3.100-10.0.3.130]
  serviceAllocation: { priority: 100, namespaces: [default, applications], serviceSelectors: [{ matchLabels: { metallb.io/class: internal } }] }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: external-pool, namespace: metallb-system }
spec:
  addresses: [192.168.1.100-192.168.1.130]
  serviceAllocation: { priority: 100, serviceSelectors: [{ matchLabels: { metallb.io/class: external } }] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: all, namespace: metallb-system }
spec: {}
---
apiVersion: v1
kind: Service
metadata: { name: internal-app, labels: { metallb.io/class: internal }, annotations: { metallb.io/address-pool: internal-pool } }
spec: { type: LoadBalancer, loadBalancerClass: metallb.io/internal, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: internal-app-1, labels: { kubernetes.io/service-name: internal-app } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: east }, { addresses: [10.244.0.6], nodeName: west }]
