apiVersion: v1
kind: Node
metadata: { name: worker-1, labels: { metallb.universe.tf/speaker: "true" } }
---
apiVersion: v1
kind: Node
metadata: { name: worker-2, labels: { metallb.universe.tf/speaker: "true" } }
---
apiVersion: v1
kind: Node
metadata: { name: infra-1, labels: { metallb.universe.tf/speaker: "true" } }
---
apiVersion: v1
kind: Node
metadata: { name: worker-3 }
---
apiVersion: v1
kind: Node
metadata: { name: worker-4, labels: { node.kubernetes.io/exclude-from-metallb: "true" } }
