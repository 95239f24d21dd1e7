apiVersion: v1
kind: Node
metadata: { name: east, labels: { kubernetes.io/os: linux, metallb.io/bgp-node: primary, topology.kubernetes.io/zone: zone-a } }
---
apiVersion: v1
kind: Node
metadata: { name: west, labels: { kubernetes.io/os: linux, metallb.io/bgp-node: secondary, topology.kubernetes.io/zone: zone-b } }
