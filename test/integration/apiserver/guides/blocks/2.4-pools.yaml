apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: production-pool, namespace: metallb-system }
spec: { addresses: [192.168.1.240-192.168.1.250], autoAssign: true, avoidBuggyIPs: true }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: development-pool, namespace: metallb-system }
spec: { addresses: [192.168.2.240-192.168.2.250], autoAssign: false }
