apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: development-pool, namespace: metallb-system }
spec: { addresses: [192.168.2.0/24], autoAssign: false }
