apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: development, namespace: metallb-system }
spec:
  ipAddressPools: [development-pool]
  aggregationLength: 24
  localPref: 50
  communities: ["64500:50"]
  peers: [router-1, router-2]
