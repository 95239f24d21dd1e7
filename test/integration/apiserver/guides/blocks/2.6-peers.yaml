apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-1, namespace: metallb-system }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 192.168.1.1
  holdTime: 90s
  keepaliveTime: 30s
  sourceAddress: 192.168.1.10
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-2, namespace: metallb-system }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 192.168.1.2
  holdTime: 90s
  keepaliveTime: 30s
  sourceAddress: 192.168.1.10
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-3, namespace: metallb-system }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 192.168.1.3
  holdTime: 90s
  keepaliveTime: 30s
  sourceAddress: 192.168.1.10
  password: "bgp-shared-secret"
