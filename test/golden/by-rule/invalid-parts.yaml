# SPDX-License-Identifier: Apache-2.0
# rules: configuration-part-stays configuration-bgp-nodes configuration-bgp-stays
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1, labels: {at: one}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2, labels: {at: two}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}, spec: {interfaces: [eth0]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: all}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: p1}, spec: {myASN: 1, peerASN: 2, peerAddress: 10.0.0.1, nodeSelectors: [{matchLabels: {at: one}}]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: p2}, spec: {myASN: 1, peerASN: 2, peerAddress: 10.0.0.2, nodeSelectors: [{matchLabels: {at: two}}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web-1, labels: {kubernetes.io/service-name: web}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}]}
