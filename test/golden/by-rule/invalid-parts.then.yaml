# SPDX-License-Identifier: Apache-2.0
# Each part has an error, and would be another one without it.
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [198.51.100.0/28, none]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}, spec: {interfaces: [eth1], ipAddressPools: [a, a]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: p1}, spec: {myASN: 1, peerASN: 2, peerAddress: 10.0.0.1, nodeSelectors: [{matchLabels: {at: one}}], bfdProfile: none}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: p3}, spec: {myASN: 1, peerASN: 2, peerAddress: 10.0.0.3}}
