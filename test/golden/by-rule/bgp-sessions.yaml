# SPDX-License-Identifier: Apache-2.0
# Which route goes to which session.
# rules: bgp-peer-nodes bgp-no-peer bgp-peers-named bgp-peers-all bgp-family bgp-family-dual bgp-family-interface bgp-service-selectors
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1, labels: {zone: a}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2, labels: {zone: b}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n3, labels: {zone: c}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28, "2001:db8::/120"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: b}, spec: {addresses: [198.51.100.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: c}, spec: {addresses: [198.51.100.16/28]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: four}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 203.0.113.1, nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: six}, spec: {myASN: 64500, peerASN: 64501, peerAddress: "2001:db8:ffff::1", nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: both}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 203.0.113.2, dualStackAddressFamily: true, nodeSelectors: [{matchLabels: {zone: b}}]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: wire}, spec: {myASN: 64500, dynamicASN: external, interface: eth3, nodeSelectors: [{matchLabels: {zone: b}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: a}, spec: {ipAddressPools: [a]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: b}, spec: {ipAddressPools: [b], peers: [both]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: c}, spec: {ipAddressPools: [c], serviceSelectors: [{matchLabels: {app: web}}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: dual}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: dual-1, labels: {kubernetes.io/service-name: dual}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: named}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.1}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: named-1, labels: {kubernetes.io/service-name: named}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: web, labels: {app: web}}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.17}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web-1, labels: {kubernetes.io/service-name: web}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: not-web}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.18}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: not-web-1, labels: {kubernetes.io/service-name: not-web}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
