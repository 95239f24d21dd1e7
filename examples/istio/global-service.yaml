# A new cluster gets 5 % of the outside clients as a canary. Apply this file to both clusters.
# The name must be in a zone of fleet.dns.zones.
apiVersion: fleet.metallb.io/v1alpha1
kind: GlobalService
metadata: {name: shop, namespace: default}
spec:
  hostnames: [shop.lb.example.com]
  policy: weighted
  clusters:
    - {name: old, weight: 95}
    - {name: new, weight: 5}
  healthCheck: {http: {path: /health}}
