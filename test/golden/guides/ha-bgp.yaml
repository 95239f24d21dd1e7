apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-1, namespace: metallb-system }
spec:
  myASN: 64512
  peerASN: 64501
  peerAddress: 192.168.1.1
  password: secret-1
  bfdProfile: bfd-fast
  nodeSelectors: [{ matchLabels: { metallb.universe.tf/speaker: "true" } }]
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-2, namespace: metallb-system }
spec:
  myASN: 64512
  peerASN: 64501
  peerAddress: 192.168.1.2
  password: secret-2
  bfdProfile: bfd-fast
  nodeSelectors: [{ matchLabels: { metallb.universe.tf/speaker: "true" } }]
---
apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: { name: bfd-fast, namespace: metallb-system }
spec: { receiveInterval: 300, transmitInterval: 300, detectMultiplier: 3, minimumTtl: 254 }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: bgp-pool, namespace: metallb-system }
spec: { addresses: [10.0.100.0/24], avoidBuggyIPs: true }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: bgp, namespace: metallb-system }
spec: { ipAddressPools: [bgp-pool], localPref: 100, communities: ["64512:100"], peers: [router-1, router-2] }
