# Weights for clients outside the clusters. Apply this file to all three. The name must be in a zone of fleet.dns.zones.
apiVersion: fleet.metallb.io/v1alpha1
kind: GlobalService
metadata: {name: shop, namespace: default}
spec:
  hostnames: [shop.lb.example.com]
  policy: weighted
  clusters:
    - {name: a, weight: 70}
    - {name: b, weight: 20}
    - {name: c, weight: 10}
  healthCheck: {http: {path: /health}}
