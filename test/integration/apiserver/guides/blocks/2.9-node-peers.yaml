apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: node-1-router, namespace: metallb-system }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 192.168.1.1
  nodeSelectors: [{ matchLabels: { kubernetes.io/hostname: node-1 } }]
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: node-2-router, namespace: metallb-system }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 192.168.1.2
  nodeSelectors: [{ matchLabels: { kubernetes.io/hostname: node-2 } }]
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: node-3-router, namespace: metallb-system }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 192.168.1.3
  nodeSelectors: [{ matchLabels: { kubernetes.io/hostname: node-3 } }]
