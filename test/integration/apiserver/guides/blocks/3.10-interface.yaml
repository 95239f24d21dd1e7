apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: layer2-pool, namespace: metallb-system }
spec: { addresses: [192.168.1.240-192.168.1.250] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: layer2-advertisement, namespace: metallb-system }
spec: { ipAddressPools: [layer2-pool], interfaces: [eth0] }
