apiVersion: v1
kind: Service
metadata: { name: in-a, labels: { metallb.io/zone: zone-a } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: in-a-1, labels: { kubernetes.io/service-name: in-a } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: east }, { addresses: [10.244.0.6], nodeName: west }]
---
apiVersion: v1
kind: Service
metadata: { name: in-b, labels: { metallb.io/zone: zone-b } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: in-b-1, labels: { kubernetes.io/service-name: in-b } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: east }, { addresses: [10.244.0.6], nodeName: west }]
---
apiVersion: v1
kind: Service
metadata: { name: nowhere }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: nowhere-1, labels: { kubernetes.io/service-name: nowhere } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: east }, { addresses: [10.244.0.6], nodeName: west }]
