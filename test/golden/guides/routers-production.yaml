apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: production, namespace: metallb-system }
spec: { ipAddressPools: [production-pool], aggregationLength: 32, localPref: 100, communities: ["64500:100"] }
