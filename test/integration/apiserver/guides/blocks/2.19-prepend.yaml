apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: prepend-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [production-pool]
  peers: [router-3]
  localPref: 50
  asPrepend: { count: 2, asn: 64500 }
