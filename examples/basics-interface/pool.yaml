# Use this file instead of ../basics/pool.yaml if the nodes have a network in which they must not answer, such as one for
# storage. A node that has none of the listed interfaces never gets an address.
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: office, namespace: metallb-system}
spec:
  interfaces: [eth0]
  ipAddressPoolSelectors:
    - matchLabels: {network: office}
---
# Every pool with this label is announced on that interface.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: office
  namespace: metallb-system
  labels: {network: office}
spec:
  addresses: [192.168.1.240/29]
