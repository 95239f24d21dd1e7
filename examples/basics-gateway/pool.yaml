# A pool in a second network of the nodes, on the interface eth1. Replies go back through the router of that network
# instead of the default route. This needs the Helm value speaker.returnPath=true.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: dmz
  namespace: metallb-system
spec:
  addresses:
    - 192.168.20.16/28
  gateways:
    - 192.168.20.1
  autoAssign: false
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata:
  name: dmz
  namespace: metallb-system
spec:
  ipAddressPools:
    - dmz
  interfaces:
    - eth1
