apiVersion: v1
kind: Secret
metadata: { name: bgp-auth-primary, namespace: metallb-system }
type: Opaque
data: { password: c2VjcmV0 }
---
apiVersion: v1
kind: Secret
metadata: { name: bgp-auth-secondary, namespace: metallb-system }
type: Opaque
data: { password: c2VjcmV0 }
