# The pool for every Service that names no other: free addresses in the nodes' network, announced by ARP.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: internal
  namespace: metallb-system
spec:
  addresses: [192.0.2.128/26]
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata:
  name: internal
  namespace: metallb-system
spec:
  ipAddressPools: [internal]
---
# Public addresses, announced by BGP. A Service gets one only on request, and only in a namespace with this label.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: external
  namespace: metallb-system
spec:
  addresses: [203.0.113.32/27]
  autoAssign: false
  serviceAllocation:
    namespaceSelectors:
      - matchLabels: {example.com/external-addresses: allowed}
---
apiVersion: metallb.io/v1beta1
kind: Community
metadata:
  name: well-known
  namespace: metallb-system
spec:
  communities:
    - {name: no-export, value: "65535:65281"}
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata:
  name: external
  namespace: metallb-system
spec:
  ipAddressPools: [external]
  # Keeps the host routes in the routers' AS. The routers announce the covering prefix to your providers.
  communities: [no-export]
