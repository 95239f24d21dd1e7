apiVersion: v1
kind: Node
metadata: { name: node-1, labels: { kubernetes.io/hostname: node-1 } }
---
apiVersion: v1
kind: Node
metadata: { name: node-2, labels: { kubernetes.io/hostname: node-2 } }
---
apiVersion: v1
kind: Node
metadata: { name: node-3, labels: { kubernetes.io/hostname: node-3 } }
