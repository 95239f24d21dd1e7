# SPDX-License-Identifier: Apache-2.0
# Prefixes longer than an address, and service selectors that stand twice.
# rules: advertisement-aggregation-length advertisement-aggregation-length-v6 advertisement-service-selector-twice-l2 advertisement-service-selector-twice-bgp
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28, "2001:db8::/120"]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: four}, spec: {aggregationLength: 33}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: six}, spec: {aggregationLengthV6: 129}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: twice}, spec: {serviceSelectors: [{matchLabels: {app: web}}, {matchLabels: {app: web}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: twice}, spec: {serviceSelectors: [{matchLabels: {app: web}}, {matchLabels: {app: web}}]}}
