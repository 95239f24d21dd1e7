# A name for the community by which the routers' policies recognize the routes of this cluster.
apiVersion: metallb.io/v1beta1
kind: Community
metadata: {name: origins, namespace: metallb-system}
spec:
  communities:
    - {name: from-cluster, value: "64500:7"}
---
# Each router gets the same addresses, with its own path attributes.
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {name: primary, namespace: metallb-system}
spec:
  peers: [router-1]
  ipAddressPools: [routed]
  communities: [from-cluster]
---
# router-2 is the second choice, because of a longer AS path, and a higher med for routers that compare it.
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {name: backup, namespace: metallb-system}
spec:
  peers: [router-2]
  ipAddressPools: [routed]
  communities: [from-cluster]
  asPathPrepend: 2
  med: 50
---
# localPref is only sent within one AS, so only the router in our AS gets it.
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {name: ibgp, namespace: metallb-system}
spec:
  peers: [router-3]
  ipAddressPools: [routed]
  communities: [from-cluster]
  localPref: 150
