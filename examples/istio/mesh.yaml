# The same weights for Pods in one mesh over all three clusters. Apply this file to each cluster that has an istiod.
# Istio itself gives Pods the label topology.istio.io/cluster. If a cluster fails, its share fails until you change the weights.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: shop, namespace: default}
spec:
  host: shop.default.svc.cluster.local
  subsets:
    - {name: a, labels: {topology.istio.io/cluster: a}}
    - {name: b, labels: {topology.istio.io/cluster: b}}
    - {name: c, labels: {topology.istio.io/cluster: c}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: shop, namespace: default}
spec:
  hosts: [shop.default.svc.cluster.local]
  http:
    - route:
        - {destination: {host: shop.default.svc.cluster.local, subset: a}, weight: 70}
        - {destination: {host: shop.default.svc.cluster.local, subset: b}, weight: 20}
        - {destination: {host: shop.default.svc.cluster.local, subset: c}, weight: 10}
