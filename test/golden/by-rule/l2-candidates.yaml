# SPDX-License-Identifier: Apache-2.0
# Nodes that may not answer, and endpoints that count.
# rules: l2-network-unavailable l2-excluded l2-local-node l2-local-can-serve endpoint-ready-unset endpoint-serving-unready endpoint-terminating-ready
# rules: node-unavailable-is-true node-excluded-any-value bgp-network-unavailable bgp-excluded bgp-local-endpoints bgp-endpoint-needed bgp-endpoint-has-address
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: available, labels: {zone: c}}, status: {conditions: [{type: NetworkUnavailable, status: "False"}]}}
  - {apiVersion: v1, kind: Node, metadata: {name: unavailable, labels: {zone: a}}, status: {conditions: [{type: NetworkUnavailable, status: "True"}]}}
  - {apiVersion: v1, kind: Node, metadata: {name: excluded, labels: {zone: b, node.kubernetes.io/exclude-from-external-load-balancers: "false"}}}
  - {apiVersion: v1, kind: Node, metadata: {name: good, labels: {zone: d}}}
  - {apiVersion: v1, kind: Node, metadata: {name: fine, labels: {zone: e}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: zone-a}, spec: {addresses: [192.0.2.1/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: zone-b}, spec: {addresses: [192.0.2.2/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: zone-c}, spec: {addresses: [192.0.2.3/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: zone-d}, spec: {addresses: [192.0.2.4/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: any}, spec: {addresses: [198.51.100.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: zone-a}, spec: {ipAddressPools: [zone-a], nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: zone-b}, spec: {ipAddressPools: [zone-b], nodeSelectors: [{matchLabels: {zone: b}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: zone-c}, spec: {ipAddressPools: [zone-c], nodeSelectors: [{matchLabels: {zone: c}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: zone-d}, spec: {ipAddressPools: [zone-d], nodeSelectors: [{matchLabels: {zone: d}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: any}, spec: {ipAddressPools: [any]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: any}, spec: {}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: tor}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 203.0.113.1}}
  - {apiVersion: v1, kind: Service, metadata: {name: zone-a}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: zone-a-1, labels: {kubernetes.io/service-name: zone-a}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good}]}
  - {apiVersion: v1, kind: Service, metadata: {name: zone-b}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.2}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: zone-b-1, labels: {kubernetes.io/service-name: zone-b}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good}]}
  - {apiVersion: v1, kind: Service, metadata: {name: zone-c}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.3}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: zone-c-1, labels: {kubernetes.io/service-name: zone-c}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good}]}
  - {apiVersion: v1, kind: Service, metadata: {name: zone-d}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.4}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: zone-d-1, labels: {kubernetes.io/service-name: zone-d}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good}]}
  - {apiVersion: v1, kind: Service, metadata: {name: local-1}, spec: {type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerIP: 198.51.100.1}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: local-1-1, labels: {kubernetes.io/service-name: local-1}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good}, {addresses: [10.1.0.1], nodeName: fine, conditions: {ready: false}}]}
  - {apiVersion: v1, kind: Service, metadata: {name: local-2}, spec: {type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerIP: 198.51.100.2}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: local-2-1, labels: {kubernetes.io/service-name: local-2}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good}, {addresses: [10.1.0.1], nodeName: fine, conditions: {ready: false}}]}
  - {apiVersion: v1, kind: Service, metadata: {name: local-3}, spec: {type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerIP: 198.51.100.3}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: local-3-1, labels: {kubernetes.io/service-name: local-3}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good}, {addresses: [10.1.0.1], nodeName: fine, conditions: {ready: false}}]}
  - {apiVersion: v1, kind: Service, metadata: {name: local-4}, spec: {type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerIP: 198.51.100.4}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: local-4-1, labels: {kubernetes.io/service-name: local-4}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good}, {addresses: [10.1.0.1], nodeName: fine, conditions: {ready: false}}]}
  - {apiVersion: v1, kind: Service, metadata: {name: serving}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.6}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: serving-1, labels: {kubernetes.io/service-name: serving}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good, conditions: {ready: false, serving: true, terminating: true}}]}
  - {apiVersion: v1, kind: Service, metadata: {name: leaving}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.7}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: leaving-1, labels: {kubernetes.io/service-name: leaving}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good, conditions: {ready: true, terminating: true}}]}
  - {apiVersion: v1, kind: Service, metadata: {name: gone}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.8}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: gone-1, labels: {kubernetes.io/service-name: gone}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: good, conditions: {ready: false}}]}
  - {apiVersion: v1, kind: Service, metadata: {name: without-address}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.9}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: without-address-1, labels: {kubernetes.io/service-name: without-address}}, addressType: IPv4, endpoints: [{addresses: [], nodeName: good}]}
