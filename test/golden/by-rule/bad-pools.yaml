# SPDX-License-Identifier: Apache-2.0
# rules: pool-empty pool-unreadable pool-reversed-range pool-namespace-twice ext-pool-mixed-range pool-overlap pool-overlap-blame
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: empty}, spec: {addresses: []}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: unreadable}, spec: {addresses: [192.0.2.1]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: reversed}, spec: {addresses: [192.0.2.20-192.0.2.10]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: mixed}, spec: {addresses: ["192.0.2.30-2001:db8::1"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: namespace-twice}, spec: {addresses: [192.0.2.40/32], serviceAllocation: {namespaces: [a, a]}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: overlap-b}, spec: {addresses: [198.51.100.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: overlap-a}, spec: {addresses: [198.51.100.8/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: overlap-itself}, spec: {addresses: [203.0.113.0/28, 203.0.113.5-203.0.113.20]}}
