# Two Services on one address, each under an advertisement of its own: the session carries one route.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: a }
spec: { addresses: [192.0.2.1/32] }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: gold }
spec: { serviceSelectors: [{ matchLabels: { tier: gold } }], communities: ["65000:2"], med: 9, localPref: 300 }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: tin }
spec: { serviceSelectors: [{ matchLabels: { tier: tin } }], communities: ["65000:1"], med: 4, asPrepend: { count: 1 } }
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: tor }
spec: { myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1 }
---
apiVersion: v1
kind: Service
metadata: { name: gold, labels: { tier: gold }, annotations: { metallb.io/allow-shared-ip: k } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Service
metadata: { name: tin, labels: { tier: tin }, annotations: { metallb.io/allow-shared-ip: k } }
spec: { type: LoadBalancer, ports: [{ port: 81 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: gold-1, labels: { kubernetes.io/service-name: gold } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: node-1 }]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: tin-1, labels: { kubernetes.io/service-name: tin } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.6], nodeName: node-1 }]
