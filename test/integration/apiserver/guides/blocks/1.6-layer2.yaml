apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: primary-pool, namespace: metallb-system }
spec: { addresses: [192.168.1.100-192.168.1.150], autoAssign: true, avoidBuggyIPs: true }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: secondary-pool, namespace: metallb-system }
spec: { addresses: [192.168.1.160-192.168.1.200], autoAssign: false, avoidBuggyIPs: true }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: primary-l2-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [primary-pool]
  nodeSelectors:
    - { matchLabels: { metallb.universe.tf/speaker: "true" } }
    - { matchExpressions: [{ key: node.kubernetes.io/exclude-from-metallb, operator: DoesNotExist }] }
  interfaces: [eth0, ens192]
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: secondary-l2-advertisement, namespace: metallb-system }
spec:
  ipAddressPools: [secondary-pool]
  nodeSelectors: [{ matchLabels: { metallb.universe.tf/speaker: "true" } }]
