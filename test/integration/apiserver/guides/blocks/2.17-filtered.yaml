apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: filtered-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [production-pool]
  peers: [router-1, router-2]
  communities: [64500:100]
  localPref: 150
  serviceSelectors: [{ matchLabels: { metallb-advertise: "true" } }]
