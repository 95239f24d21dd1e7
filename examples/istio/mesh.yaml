# The same weights for Pods in one mesh over both clusters. Apply this file to each cluster that has an istiod.
# Istio itself gives Pods the label topology.istio.io/cluster. If a cluster fails, its share fails until you change the weights.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: shop, namespace: default}
spec:
  host: shop.default.svc.cluster.local
  subsets:
    - {name: old, labels: {topology.istio.io/cluster: old}}
    - {name: new, labels: {topology.istio.io/cluster: new}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: shop, namespace: default}
spec:
  hosts: [shop.default.svc.cluster.local]
  http:
    - route:
        - {destination: {host: shop.default.svc.cluster.local, subset: old}, weight: 95}
        - {destination: {host: shop.default.svc.cluster.local, subset: new}, weight: 5}
