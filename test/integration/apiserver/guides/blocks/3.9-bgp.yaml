apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: production-pool, namespace: metallb-system }
spec: { addresses: [203.0.113.0/24], autoAssign: true }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: bgp-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [production-pool]
  communities: ["65000:100"]
  localPref: 100
  peers: [router1.example.com, router2.example.com]
---
apiVersion: metallb.io/v1beta1
kind: BGPPeer
metadata: { name: router1, namespace: metallb-system }
spec:
  myASN: 65001
  peerASN: 65000
  peerAddress: 192.168.1.1
  routerID: 192.168.1.10
  holdTime: 30s
  keepaliveTime: 10s
