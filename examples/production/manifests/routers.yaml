# Every node peers with both routers. With this profile, they stop sending traffic to a dead node after 0.9 s.
apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata:
  name: edge
  namespace: metallb-system
spec:
  detectMultiplier: 3
  transmitInterval: 300
  receiveInterval: 300
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata:
  name: edge-a
  namespace: metallb-system
spec:
  peerAddress: 192.0.2.1
  peerASN: 64496
  myASN: 64497
  bfdProfile: edge
  passwordSecret: {name: edge-a-password}
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata:
  name: edge-b
  namespace: metallb-system
spec:
  peerAddress: 192.0.2.2
  peerASN: 64496
  myASN: 64497
  bfdProfile: edge
  passwordSecret: {name: edge-b-password}
