apiVersion: v1
kind: Service
metadata: { name: by-annotation, annotations: { metallb.universe.tf/address-pool: secondary-pool } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: by-annotation-1, labels: { kubernetes.io/service-name: by-annotation } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: worker-1 }]
