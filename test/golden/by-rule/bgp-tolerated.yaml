# SPDX-License-Identifier: Apache-2.0
# Mistakes that leave the configuration valid: an address in `peers` selects no peer, and a redundant advertisement adds no route.
# rules: bgp-peers-unknown advertisement-local-pref-equal
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: tor}, spec: {myASN: 64496, peerASN: 64496, peerAddress: 203.0.113.1}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.1/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: b}, spec: {addresses: [192.0.2.2/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: by-address}, spec: {ipAddressPools: [a], peers: [203.0.113.1]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: to-all}, spec: {ipAddressPools: [b], localPref: 70}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: to-tor}, spec: {ipAddressPools: [b], localPref: 70, peers: [tor]}}
  - {apiVersion: v1, kind: Service, metadata: {name: no-route}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1}}
  - {apiVersion: v1, kind: Service, metadata: {name: one-route}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.2}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: no-route, labels: {kubernetes.io/service-name: no-route}}, addressType: IPv4, endpoints: [{addresses: [198.51.100.1], nodeName: n1}]}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: one-route, labels: {kubernetes.io/service-name: one-route}}, addressType: IPv4, endpoints: [{addresses: [198.51.100.2], nodeName: n1}]}
