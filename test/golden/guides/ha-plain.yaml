apiVersion: v1
kind: Service
metadata: { name: plain }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: plain-1, labels: { kubernetes.io/service-name: plain } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: worker-1 }]
