apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: global-lb-pool, namespace: metallb-system }
spec: { addresses: [192.168.100.200/32] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: global-lb, namespace: metallb-system }
spec: { ipAddressPools: [global-lb-pool] }
