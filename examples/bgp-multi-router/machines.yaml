# The nodes with their sessions, and the Pods of the Service. In a cluster, Kubernetes creates these objects.
apiVersion: v1
kind: Node
metadata:
  name: node-1
status:
  addresses:
    - type: InternalIP
      address: 192.168.1.11
---
apiVersion: v1
kind: Node
metadata:
  name: node-2
status:
  addresses:
    - type: InternalIP
      address: 192.168.1.12
---
apiVersion: v1
kind: Node
metadata:
  name: node-3
status:
  addresses:
    - type: InternalIP
      address: 192.168.1.13
---
# One Pod of downloads on each node. The label names the Service.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: downloads-1
  labels:
    kubernetes.io/service-name: downloads
addressType: IPv4
ports:
  - protocol: TCP
    port: 8080
endpoints:
  - addresses: [10.244.1.30]
    nodeName: node-1
    conditions: { ready: true }
    targetRef: { kind: Pod, name: downloads-1 }
  - addresses: [10.244.2.30]
    nodeName: node-2
    conditions: { ready: true }
    targetRef: { kind: Pod, name: downloads-2 }
  - addresses: [10.244.3.30]
    nodeName: node-3
    conditions: { ready: true }
    targetRef: { kind: Pod, name: downloads-3 }
