apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: lan-gateway, annotations: { metallb.io/replaces: lan } }
spec: { addresses: [192.0.2.129/32] }
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: rack, annotations: { metallb.io/replaces: tor } }
spec: { myASN: 64500, peerASN: 64501, peerAddress: 10.0.0.1 }
