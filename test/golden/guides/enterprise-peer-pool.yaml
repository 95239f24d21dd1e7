apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: core, namespace: metallb-system }
spec: { addresses: [10.0.3.200/29] }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: core, namespace: metallb-system }
spec: { communities: [high-priority] }
