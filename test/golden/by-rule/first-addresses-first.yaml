# SPDX-License-Identifier: Apache-2.0
# Two IPv6 addresses, and three new Services that would have one: two of them have IPv4, too, so the youngest goes first.
# What is left after it is for the older one of the two.
# rules: allocation-order-first-addresses-first
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28, "2001:db8::/127"]}}
  - {apiVersion: v1, kind: Service, metadata: {name: old, creationTimestamp: "2019-01-01T00:00:00Z"}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: middle, creationTimestamp: "2020-01-01T00:00:00Z"}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: young, creationTimestamp: "2021-01-01T00:00:00Z"}, spec: {type: LoadBalancer, ipFamilies: [IPv6]}}
