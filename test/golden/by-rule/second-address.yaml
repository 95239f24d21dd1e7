# SPDX-License-Identifier: Apache-2.0
# PreferDualStack with one address: the second comes from the same pool, once one is free.
# rules: controller-row-7-prefer-dual-keeps-one controller-row-12-second-address controller-row-12-first-stays-first
# rules: controller-row-12-same-pool controller-row-12-event-added controller-row-12-event-failed ext-no-flip-flop
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: both}, spec: {addresses: [192.0.2.0/28, "2001:db8::/120"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: four}, spec: {addresses: [198.51.100.0/28]}}
  - {apiVersion: v1, kind: Service, metadata: {name: has-four}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.7}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: has-six}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}, status: {loadBalancer: {ingress: [{ip: "2001:db8::7"}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: pool-has-one-family}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}, status: {loadBalancer: {ingress: [{ip: 198.51.100.7}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: one-cluster-ip}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.8}]}}}
