apiVersion: v1
kind: Service
metadata: { name: pinned-service, annotations: { metallb.universe.tf/address-pool: production-pool, metallb.universe.tf/loadBalancerIPs: 192.168.1.241, metallb.universe.tf/allow-shared-ip: k } }
spec: { type: LoadBalancer, externalTrafficPolicy: Local, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: pinned-service-1, labels: { kubernetes.io/service-name: pinned-service } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: node-2 }]
