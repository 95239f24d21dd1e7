apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: a }
spec: { addresses: [192.0.2.1/32] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: everywhere }
---
apiVersion: v1
kind: Service
metadata: { name: first }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Service
metadata: { name: waits }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: waits-1, labels: { kubernetes.io/service-name: waits } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: node-1 }]
