apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: { name: default-bfd, namespace: metallb-system }
spec:
  receiveInterval: 150
  transmitInterval: 150
  detectMultiplier: 3
  echoMode: true
  minimumTtl: 254
---
apiVersion: metallb.io/v1beta1
kind: Community
metadata: { name: production-community, namespace: metallb-system }
spec:
  communities:
    - { name: "high-priority", value: "65000:100" }
    - { name: "backup-path", value: "65000:200" }
    - { name: "no-export", value: "65535:65281" }
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: core-router-primary, namespace: metallb-system }
spec:
  myASN: 65001
  peerASN: 65000
  peerAddress: 10.0.1.1
  sourceAddress: 10.0.2.10
  routerID: 10.0.2.10
  holdTime: "180s"
  keepaliveTime: "60s"
  passwordSecret: { name: bgp-auth-primary, key: password }
  bfdProfile: default-bfd
  nodeSelectors: [{ matchLabels: { metallb.io/bgp-node: "primary" } }]
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: core-router-secondary, namespace: metallb-system }
spec:
  myASN: 65001
  peerASN: 65000
  peerAddress: 10.0.1.2
  sourceAddress: 10.0.2.11
  routerID: 10.0.2.11
  holdTime: "180s"
  keepaliveTime: "60s"
  passwordSecret: { name: bgp-auth-secondary, key: password }
  bfdProfile: default-bfd
  nodeSelectors: [{ matchLabels: { metallb.io/bgp-node: "secondary" } }]
