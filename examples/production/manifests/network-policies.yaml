# The tenant's Pods accept connections from each other, and otherwise only what the policies below allow.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: same-namespace
  namespace: shop
spec:
  podSelector: {}
  ingress:
    - from:
        - podSelector: {}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: storefront
  namespace: shop
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: storefront}
  ingress:
    - ports:
        - port: https
---
# An ipBlock matches the clients only because the Service's traffic policy, Local, preserves their addresses.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: back-office
  namespace: shop
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: back-office}
  ingress:
    - from:
        - ipBlock: {cidr: 198.51.100.0/24} # the office
        - ipBlock: {cidr: 192.0.2.0/24} # the nodes, from which the speakers probe the Service
      ports:
        - port: https
