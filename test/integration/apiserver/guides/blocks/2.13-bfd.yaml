apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: { name: fast-failover, namespace: metallb-system }
spec:
  receiveInterval: 300
  transmitInterval: 300
  detectMultiplier: 3
  echoMode: false
  minimumTtl: 254
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-1-bfd, namespace: metallb-system }
spec: { myASN: 64500, peerASN: 64501, peerAddress: 192.168.1.1, bfdProfile: fast-failover }
