# SPDX-License-Identifier: Apache-2.0
# An autoscaler has marked a node: its routes go, but for those that no other node can announce.
# rules: bgp-leaving bgp-leaving-last
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {taints: [{key: ToBeDeletedByClusterAutoscaler, effect: NoSchedule}]}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: tor}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 203.0.113.1}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: a}, spec: {}}
  - {apiVersion: v1, kind: Service, metadata: {name: anywhere}, spec: {type: LoadBalancer, externalTrafficPolicy: Cluster}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: anywhere-1, labels: {kubernetes.io/service-name: anywhere}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}]}
  - {apiVersion: v1, kind: Service, metadata: {name: both}, spec: {type: LoadBalancer, externalTrafficPolicy: Local}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: both-1, labels: {kubernetes.io/service-name: both}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: last}, spec: {type: LoadBalancer, externalTrafficPolicy: Local}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: last-1, labels: {kubernetes.io/service-name: last}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}]}
