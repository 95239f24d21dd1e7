apiVersion: v1
kind: Service
metadata: { name: test-lb-service, annotations: { metallb.universe.tf/address-pool: primary-pool } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: test-lb-service-1, labels: { kubernetes.io/service-name: test-lb-service } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: worker-1 }]
