# SPDX-License-Identifier: Apache-2.0
# What advertisements select, and how.
# rules: selection-name-twice selection-name-unknown selection-selector-twice selection-expression-twice selection-value-twice selection-value-order
# rules: selection-values-needed selection-values-refused selection-label-key
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/24]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: name-twice}, spec: {ipAddressPools: [a, a]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: name-unknown}, spec: {ipAddressPools: [a, b]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: peer-unknown}, spec: {peers: [tor]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: selector-twice}, spec: {nodeSelectors: [{matchLabels: {zone: a}}, {matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: expression-twice}, spec: {nodeSelectors: [{matchExpressions: [{key: zone, operator: Exists}, {key: zone, operator: Exists}]}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: value-twice}, spec: {nodeSelectors: [{matchExpressions: [{key: zone, operator: In, values: [a, a]}]}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: value-order}, spec: {nodeSelectors: [{matchExpressions: [{key: zone, operator: In, values: [a, b]}]}, {matchExpressions: [{key: zone, operator: In, values: [b, a]}]}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: values-needed}, spec: {nodeSelectors: [{matchExpressions: [{key: zone, operator: In}]}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: values-refused}, spec: {nodeSelectors: [{matchExpressions: [{key: zone, operator: Exists, values: [a]}]}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: label-key}, spec: {nodeSelectors: [{matchExpressions: [{key: "a b", operator: Exists}]}]}}
