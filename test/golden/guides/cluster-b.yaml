apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: cluster-b-pool, namespace: metallb-system }
spec: { addresses: [192.168.100.51-192.168.100.100] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: cluster-b-l2, namespace: metallb-system }
spec: { ipAddressPools: [cluster-b-pool], interfaces: [eth0] }
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-1, namespace: metallb-system }
spec:
  myASN: 64502
  peerASN: 64501
  peerAddress: 10.0.0.1
  password: bgp
  holdTime: 90s
  keepaliveTime: 30s
  bfdProfile: production
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-2, namespace: metallb-system }
spec:
  myASN: 64502
  peerASN: 64501
  peerAddress: 10.0.0.2
  password: bgp
  holdTime: 90s
  keepaliveTime: 30s
  bfdProfile: production
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: cluster-b, namespace: metallb-system }
spec: { ipAddressPools: [cluster-b-pool], aggregationLength: 32, localPref: 90, communities: ["64502:100"] }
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
  minimumTtl: 254
