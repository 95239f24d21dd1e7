# The range is outside the network that nodes and routers share, so clients reach the addresses through a router.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: zone-a
  namespace: metallb-system
spec:
  addresses:
    - 198.51.100.0/28
---
# The nodes of zone-a announce the addresses as usual.
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata:
  name: zone-a
  namespace: metallb-system
spec:
  ipAddressPools:
    - zone-a
  nodeSelectors:
    - matchLabels:
        topology.kubernetes.io/zone: zone-a
---
# All other nodes announce them with a longer AS path, which routers only use if no shorter path is left.
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata:
  name: zone-a-elsewhere
  namespace: metallb-system
spec:
  ipAddressPools:
    - zone-a
  nodeSelectors:
    - matchExpressions:
        - key: topology.kubernetes.io/zone
          operator: NotIn
          values:
            - zone-a
  asPathPrepend: 2
---
# Each zone has a router, and the nodes of the zone have a session with it. The routers tell each other their routes.
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata:
  name: router-a
  namespace: metallb-system
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 192.168.1.1
  nodeSelectors:
    - matchLabels:
        topology.kubernetes.io/zone: zone-a
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata:
  name: router-b
  namespace: metallb-system
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 192.168.1.2
  nodeSelectors:
    - matchLabels:
        topology.kubernetes.io/zone: zone-b
