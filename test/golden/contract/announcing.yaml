apiVersion: v1
kind: List
items:
  - { apiVersion: v1, kind: Node, metadata: { name: n1, labels: { rack: one } } }
  - { apiVersion: v1, kind: Node, metadata: { name: n2 } }
  - { apiVersion: v1, kind: Node, metadata: { name: n3 } }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: a }
spec: { addresses: [192.0.2.0/24] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: cards }
spec: { interfaces: [eth0, eth1] }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: hosts }
spec: { communities: ["65000:20", "65000:3", "large:65000:1:2"], localPref: 200 }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: both }
spec: { aggregationLength: 28, asPrepend: { count: 2 }, med: 7, peers: [tor] }
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: tor }
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 198.51.100.1
  nodeSelectors: [{ matchLabels: { rack: one } }]
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: six }
spec: { myASN: 64500, peerASN: 64501, peerAddress: "2001:db8::1", nodeSelectors: [{ matchLabels: { kubernetes.io/hostname: none } }] }
---
apiVersion: v1
kind: Service
metadata: { name: web, annotations: { metallb.io/loadBalancerIPs: 192.0.2.5 } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Service
metadata: { name: near, annotations: { metallb.io/loadBalancerIPs: 192.0.2.6 } }
spec: { type: LoadBalancer, externalTrafficPolicy: Local, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: web-1, labels: { kubernetes.io/service-name: web } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: n1 }]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: near-1, labels: { kubernetes.io/service-name: near } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.6], nodeName: n1 }]
