# The addresses for Services of type LoadBalancer.
# Replace the range with addresses of your network that nothing else uses, outside the DHCP range.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: lan, namespace: metallb-system}
spec:
  addresses: [192.168.1.240-192.168.1.250]
---
# Layer 2: for each address of the pool, one node answers ARP requests with its own MAC address.
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: lan, namespace: metallb-system}
spec:
  ipAddressPools: [lan]
