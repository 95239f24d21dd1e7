apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: ecmp-advertisement, namespace: metallb-system }
spec: { ipAddressPools: [production-pool], aggregationLength: 32, localPref: 100 }
