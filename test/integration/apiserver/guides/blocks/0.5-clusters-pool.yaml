apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: cluster-a-pool, namespace: metallb-system }
spec: { addresses: [192.168.100.1-192.168.100.50], autoAssign: true }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: cluster-a-l2, namespace: metallb-system }
spec: { ipAddressPools: [cluster-a-pool], interfaces: [eth0] }
