apiVersion: v1
kind: Secret
metadata: { name: bgp-auth, namespace: metallb-system }
type: Opaque
data: { password: c2VjcmV0 }
---
apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: { name: default-bfd, namespace: metallb-system }
spec: { receiveInterval: 150, transmitInterval: 150, detectMultiplier: 3, echoMode: true, minimumTtl: 254 }
