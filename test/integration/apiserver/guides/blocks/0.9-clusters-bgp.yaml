apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-1, namespace: metallb-system }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 10.0.0.1
  password: "secure-bgp-password"
  holdTime: 90s
  keepaliveTime: 30s
  bfdProfile: production
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-2, namespace: metallb-system }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 10.0.0.2
  password: "secure-bgp-password"
  holdTime: 90s
  keepaliveTime: 30s
  bfdProfile: production
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: cluster-a-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [cluster-a-pool]
  aggregationLength: 32
  localPref: 100
  communities: [64500:100]
---
apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: { name: production, namespace: metallb-system }
spec:
  receiveInterval: 300
  transmitInterval: 300
  detectMultiplier: 3
  echoInterval: 50
  echoMode: true
  passiveMode: false
  minimumTtl: 254
