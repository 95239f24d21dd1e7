apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: ecmp, namespace: metallb-system }
spec: { ipAddressPools: [production-pool], localPref: 100 }
