# Overlaps pool a of steps.yaml, and refers to a profile that is nowhere.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: b }
spec:
  addresses:
    - 198.51.100.0/24
    - 192.0.2.0/24
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: tor }
spec: { myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1, bfdProfile: quick }
---
apiVersion: v1
kind: Service
metadata: { name: holder }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
status: { loadBalancer: { ingress: [{ ip: 198.51.100.7 }] } }
