apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: metallb-controller-policy, namespace: metallb-system }
spec:
  podSelector: { matchLabels: { app.kubernetes.io/component: controller } }
  policyTypes: [Ingress, Egress]
  ingress:
    - from: [{ namespaceSelector: { matchLabels: { name: monitoring } } }]
      ports: [{ protocol: TCP, port: 7472 }, { protocol: TCP, port: 9443 }]
  egress:
    - { to: [{ namespaceSelector: {} }], ports: [{ protocol: TCP, port: 6443 }] }
    - { to: [], ports: [{ protocol: TCP, port: 53 }, { protocol: UDP, port: 53 }] }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: metallb-speaker-policy, namespace: metallb-system }
spec:
  podSelector: { matchLabels: { app.kubernetes.io/component: speaker } }
  policyTypes: [Ingress, Egress]
  ingress:
    - from: [{ namespaceSelector: { matchLabels: { name: monitoring } } }]
      ports: [{ protocol: TCP, port: 7472 }]
    - { ports: [{ protocol: TCP, port: 179 }, { protocol: TCP, port: 7946 }, { protocol: UDP, port: 7946 }] }
  egress:
    - { to: [{ namespaceSelector: {} }], ports: [{ protocol: TCP, port: 6443 }] }
    - to: []
      ports:
        - { protocol: TCP, port: 179 }
        - { protocol: TCP, port: 53 }
        - { protocol: UDP, port: 53 }
        - { protocol: TCP, port: 7946 }
        - { protocol: UDP, port: 7946 }
