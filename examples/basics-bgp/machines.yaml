# One node and one Pod. In a cluster, Kubernetes creates these objects.
apiVersion: v1
kind: Node
metadata:
  name: node-1
status:
  addresses:
    - type: InternalIP
      address: 192.0.2.11
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: whoami-1
  labels:
    kubernetes.io/service-name: whoami
addressType: IPv4
ports:
  - protocol: TCP
    port: 80
endpoints:
  - addresses: [10.244.1.10]
    nodeName: node-1
    conditions: { ready: true }
    targetRef: { kind: Pod, name: whoami-1 }
