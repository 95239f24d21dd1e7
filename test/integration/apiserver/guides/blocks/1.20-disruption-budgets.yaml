apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: controller-pdb, namespace: metallb-system }
spec: { minAvailable: 2, selector: { matchLabels: { app: metallb, component: controller } } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: speaker-pdb, namespace: metallb-system }
spec: { maxUnavailable: 1, selector: { matchLabels: { app: metallb, component: speaker } } }
