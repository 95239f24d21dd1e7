apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: layer2-pool, namespace: metallb-system }
spec: { addresses: [10.0.3.100-10.0.3.150], autoAssign: true, avoidBuggyIPs: true }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: layer2-advertisement, namespace: metallb-system }
spec: { ipAddressPools: [layer2-pool], nodeSelectors: [{ matchLabels: { kubernetes.io/os: linux } }] }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: bgp-pool-production, namespace: metallb-system }
spec:
  addresses: [10.0.3.200/29, 10.0.3.208/29, 10.0.3.216/29]
  autoAssign: true
  avoidBuggyIPs: true
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router-1, namespace: metallb-system }
spec:
  myASN: 65001
  peerASN: 65000
  peerAddress: 10.0.1.1
  sourceAddress: 10.0.2.10
  routerID: 10.0.2.10
  holdTime: "90s"
  keepaliveTime: "30s"
  passwordSecret: { name: bgp-auth, key: password }
  bfdProfile: default-bfd
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: production-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [bgp-pool-production]
  peers: [router-1]
  communities: ["65000:100"]
  localPref: 100
  aggregationLength: 32
  aggregationLengthV6: 128
