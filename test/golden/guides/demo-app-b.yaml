apiVersion: v1
kind: Service
metadata: { name: demo-app, annotations: { metallb.universe.tf/address-pool: cluster-b-pool } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: demo-app-1, labels: { kubernetes.io/service-name: demo-app } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: node-1 }, { addresses: [10.244.0.6], nodeName: node-2 }, { addresses: [10.244.0.7], nodeName: node-3 }]
