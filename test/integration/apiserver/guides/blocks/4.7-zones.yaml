apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: zone-a-pool, namespace: metallb-system }
spec:
  addresses: [10.0.3.100-10.0.3.120]
  serviceAllocation: { priority: 100, serviceSelectors: [{ matchLabels: { metallb.io/zone: "zone-a" } }] }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: zone-b-pool, namespace: metallb-system }
spec:
  addresses: [10.0.3.130-10.0.3.150]
  serviceAllocation: { priority: 90, serviceSelectors: [{ matchLabels: { metallb.io/zone: "zone-b" } }] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: zone-aware-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [zone-a-pool, zone-b-pool]
  nodeSelectors:
    - matchExpressions: [{ key: topology.kubernetes.io/zone, operator: In, values: ["zone-a", "zone-b"] }]
  interfaces: ["eth0", "ens192"]
