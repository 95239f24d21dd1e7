# SPDX-License-Identifier: Apache-2.0
# Times that are no duration.
# rules: peer-duration
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: no-unit}, spec: {peerAddress: 203.0.113.1, myASN: 64500, peerASN: 64501, holdTime: "90"}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: word}, spec: {peerAddress: 203.0.113.2, myASN: 64500, peerASN: 64501, holdTime: soon}}
