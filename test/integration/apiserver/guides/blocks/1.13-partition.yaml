apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: simulate-partition, namespace: metallb-system }
spec:
  podSelector: { matchLabels: { component: speaker } }
  policyTypes: [Ingress, Egress]
  ingress:
    - from: [{ podSelector: { matchLabels: { component: speaker } } }]
      ports: [{ port: 7946, protocol: TCP }, { port: 7946, protocol: UDP }]
