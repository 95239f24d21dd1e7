apiVersion: v1
kind: Service
metadata: { name: nginx-service }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: nginx-service-1, labels: { kubernetes.io/service-name: nginx-service } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: node-1 }, { addresses: [10.244.0.6], nodeName: node-2 }, { addresses: [10.244.0.7], nodeName: node-3 }]
