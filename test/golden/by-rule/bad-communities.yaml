# SPDX-License-Identifier: Apache-2.0
# rules: community-readable community-alias-twice community-standard-16-bits community-large-32-bits community-large-marker
# rules: advertisement-community-twice advertisement-community-unknown advertisement-community-value
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: Community, metadata: {name: one}, spec: {communities: [{name: gold, value: "64500:1"}, {name: nonsense, value: nonsense}, {name: too-high, value: "65536:1"}, {name: too-large, value: "large:4294967296:1:1"}, {name: no-marker, value: "small:1:1:1"}]}}
  - {apiVersion: metallb.io/v1beta1, kind: Community, metadata: {name: two}, spec: {communities: [{name: gold, value: "64500:2"}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: twice}, spec: {communities: [gold, gold]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: unknown}, spec: {communities: [silver]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: value}, spec: {communities: ["64500:65536"]}}
