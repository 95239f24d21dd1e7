# SPDX-License-Identifier: Apache-2.0
# One IPv6 address is left, and three Services would have it: who has none goes before who has one, and who must move first.
# rules: allocation-order-second-address-last allocation-order-movers-before-new
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28, "2001:db8::/128"]}}
  - {apiVersion: v1, kind: Service, metadata: {name: has-four, creationTimestamp: "2019-01-01T00:00:00Z"}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.7}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: must-move, creationTimestamp: "2021-01-01T00:00:00Z"}, spec: {type: LoadBalancer, ipFamilies: [IPv6]}, status: {loadBalancer: {ingress: [{ip: "2001:db8:9::1"}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: new, creationTimestamp: "2020-01-01T00:00:00Z"}, spec: {type: LoadBalancer, ipFamilies: [IPv6]}}
