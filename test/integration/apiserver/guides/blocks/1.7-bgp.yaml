apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-1, namespace: metallb-system }
spec:
  myASN: 64512
  peerASN: 64501
  peerAddress: 192.168.1.1
  peerPort: 179
  holdTime: 90s
  keepaliveTime: 30s
  password: "bgp-secret-1"
  nodeSelectors: [{ matchLabels: { metallb.universe.tf/speaker: "true" } }]
  bfdProfile: bfd-fast
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-2, namespace: metallb-system }
spec:
  myASN: 64512
  peerASN: 64501
  peerAddress: 192.168.1.2
  peerPort: 179
  holdTime: 90s
  keepaliveTime: 30s
  password: "bgp-secret-2"
  nodeSelectors: [{ matchLabels: { metallb.universe.tf/speaker: "true" } }]
  bfdProfile: bfd-fast
---
apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: { name: bfd-fast, namespace: metallb-system }
spec:
  receiveInterval: 300
  transmitInterval: 300
  detectMultiplier: 3
  echoMode: false
  passiveMode: false
  minimumTtl: 254
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: bgp-pool, namespace: metallb-system }
spec: { addresses: [10.0.100.0/24], autoAssign: true, avoidBuggyIPs: true }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: bgp-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [bgp-pool]
  aggregationLength: 32
  aggregationLengthV6: 128
  localPref: 100
  communities: ["64512:100"]
  peers: [router-1, router-2]
