# The range is outside the network that nodes and routers share, so clients reach the addresses through a router.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: routed
  namespace: metallb-system
spec:
  addresses:
    - 198.51.100.240/29
