# SPDX-License-Identifier: Apache-2.0
# rules: allocation-pinned-searched-first allocation-pools-pinned-first
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a-common}, spec: {addresses: [192.0.2.0/28, "2001:db8::/120"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: z-pinned}, spec: {addresses: [198.51.100.0/28], serviceAllocation: {namespaces: [default]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: four}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: prefers-both}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}}
