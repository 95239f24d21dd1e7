apiVersion: v1
kind: Service
metadata: { name: global-lb, namespace: global-lb, annotations: { metallb.universe.tf/loadBalancerIPs: 192.168.100.200 } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: global-lb-1, namespace: global-lb, labels: { kubernetes.io/service-name: global-lb } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: node-1 }, { addresses: [10.244.0.6], nodeName: node-2 }, { addresses: [10.244.0.7], nodeName: node-3 }]
