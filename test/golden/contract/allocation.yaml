# Two of three get an address; an IPv6 half without end; a Deployment that is only counted.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: a }
spec: { addresses: [192.0.2.10-192.0.2.11, "2001:DB8::/64"] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: everywhere, namespace: metallb-system }
---
apiVersion: v1
kind: List
items:
  - { apiVersion: v1, kind: Service, metadata: { name: one }, spec: { type: LoadBalancer, ports: [{ port: 80 }] } }
  - { apiVersion: v1, kind: Service, metadata: { name: two }, spec: { type: LoadBalancer, ports: [{ port: 80 }] } }
  - apiVersion: v1
    kind: Service
    metadata: { name: six }
    spec: { type: LoadBalancer, ipFamilies: [IPv6], ports: [{ port: 80 }] }
  - { apiVersion: v1, kind: Service, metadata: { name: xtra }, spec: { type: LoadBalancer, ports: [{ port: 80 }] } }
  - { apiVersion: v1, kind: Service, metadata: { name: inside }, spec: { ports: [{ port: 80 }] } }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: one-1, labels: { kubernetes.io/service-name: one } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: node-1 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: one }
