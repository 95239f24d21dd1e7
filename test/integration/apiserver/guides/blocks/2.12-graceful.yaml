apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-1, namespace: metallb-system }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 192.168.1.1
  bfdProfile: default
  gracefulRestart: { enabled: true, restartTime: 120s }
