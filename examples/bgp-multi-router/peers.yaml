# BFD with the default timers: a router counts as dead after 3 times 300 ms of silence, instead of the hold time.
apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: {name: uplink, namespace: metallb-system}
spec: {}
---
# Every node has a session with each router. The first two carry the traffic of the clients, and are in another AS (eBGP).
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {name: router-1, namespace: metallb-system}
spec: {peerAddress: 192.168.1.1, peerASN: 64501, myASN: 64500, bfdProfile: uplink}
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {name: router-2, namespace: metallb-system}
spec: {peerAddress: 192.168.1.2, peerASN: 64501, myASN: 64500, bfdProfile: uplink}
---
# The third is in the AS of the cluster (iBGP), and requires TCP MD5.
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {name: router-3, namespace: metallb-system}
spec: {peerAddress: 192.168.1.3, peerASN: 64500, myASN: 64500, bfdProfile: uplink, passwordSecret: {name: router-3}}
---
apiVersion: v1
kind: Secret
metadata: {name: router-3, namespace: metallb-system}
type: kubernetes.io/basic-auth
stringData: {password: replace-me}
