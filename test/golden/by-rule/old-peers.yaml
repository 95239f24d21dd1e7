# SPDX-License-Identifier: Apache-2.0
# BGPPeers of v1beta1. With a hold time of 90 s the first, with a keepalive time of 30 s the second would be in error.
# rules: peer-old-version peer-hold-unset peer-keepalive-unset
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: a}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: keepalive-only}, spec: {peerAddress: 203.0.113.1, myASN: 64500, peerASN: 64501, keepaliveTime: 2m}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: hold-only}, spec: {peerAddress: 203.0.113.2, myASN: 64500, peerASN: 64501, holdTime: 9s}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: no-timers}, spec: {peerAddress: 203.0.113.3, myASN: 64500, peerASN: 64501}}
  - {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web-1, labels: {kubernetes.io/service-name: web}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}]}
