# BGP instead of ARP: every node opens a session with this router, which spreads the traffic over the nodes.
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {name: gateway, namespace: metallb-system}
spec:
  peerAddress: 192.0.2.1
  peerASN: 64496
  myASN: 64500
  # The router stops sending traffic to a dead node after this time.
  holdTime: 9s
---
# Choose a range outside the subnet of the nodes.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: routed, namespace: metallb-system}
spec:
  addresses: [198.51.100.0/26]
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {name: routed, namespace: metallb-system}
spec:
  # Names of BGPPeer objects, not host names of routers. Without this list, every peer gets the routes.
  peers: [gateway]
  ipAddressPools: [routed]
  # NO_EXPORT (RFC 1997): the router keeps these routes within its AS.
  communities: ["65535:65281"]
