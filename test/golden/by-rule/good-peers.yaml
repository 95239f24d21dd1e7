# SPDX-License-Identifier: Apache-2.0
# Odd, but right.
# rules: peer-multihop-external peer-hold-zero peer-hold-whole-seconds ext-peer-secret-opaque ext-peer-secret-own-key peer-same-place-apart peer-same-place-vrf ext-peer-ports-apart
# rules: ext-peer-bfd-profiles-apart ext-peer-bfd-profiles-ways
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1, labels: {zone: a}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2, labels: {zone: b}}}
  - {apiVersion: v1, kind: Secret, metadata: {name: opaque, namespace: metallb-system}, stringData: {password: x}}
  - {apiVersion: v1, kind: Secret, metadata: {name: own-key, namespace: metallb-system}, type: kubernetes.io/basic-auth, stringData: {bgp: x}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: multihop}, spec: {peerAddress: 203.0.113.23, myASN: 64500, peerASN: 64501, ebgpMultiHop: true}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: hold-zero}, spec: {peerAddress: 203.0.113.24, myASN: 64500, peerASN: 64501, holdTime: 0s}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: hold-fraction}, spec: {peerAddress: 203.0.113.25, myASN: 64500, peerASN: 64501, holdTime: 500ms}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: opaque}, spec: {peerAddress: 203.0.113.26, myASN: 64500, peerASN: 64501, passwordSecret: {name: opaque}}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: own-key}, spec: {peerAddress: 203.0.113.27, myASN: 64500, peerASN: 64501, passwordSecret: {name: own-key, key: bgp}}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: apart-a}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1, nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: apart-b}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1, nodeSelectors: [{matchLabels: {zone: b}}]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: vrf-red}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.2, vrf: red}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: vrf-blue}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.2, vrf: blue}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: port-179}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.3, peerPort: 179}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: port-1179}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.3, peerPort: 1179}}
  - {apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: {name: slow}, spec: {}}
  - {apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: {name: slower}, spec: {transmitInterval: 1000}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: profile-a}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.4, bfdProfile: slow, nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: profile-b}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.4, bfdProfile: slower, peerPort: 1179, nodeSelectors: [{matchLabels: {zone: b}}]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: profile-near}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.5, bfdProfile: slow}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: profile-far}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.5, bfdProfile: slower, peerPort: 1179, ebgpMultiHop: true}}
