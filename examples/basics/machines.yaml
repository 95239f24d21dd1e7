# In a cluster, Kubernetes creates these objects. Without a cluster, you write them yourself:
# the nodes that can announce an address, and the nodes on which the Pods of the Service run.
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
# One Pod of whoami on each node. The label names the Service.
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
  - addresses: [10.244.2.10]
    nodeName: node-2
    conditions: { ready: true }
    targetRef: { kind: Pod, name: whoami-2 }
  - addresses: [10.244.3.10]
    nodeName: node-3
    conditions: { ready: true }
    targetRef: { kind: Pod, name: whoami-3 }
