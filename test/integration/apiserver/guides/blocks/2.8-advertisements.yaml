apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: production-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [production-pool]
  aggregationLength: 32
  localPref: 100
  communities: [64500:100]
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: development-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [development-pool]
  aggregationLength: 24
  localPref: 50
  communities: [64500:50]
  peers: [router-1, router-2]
