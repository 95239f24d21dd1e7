# SPDX-License-Identifier: Apache-2.0
# Two families from one pool, where the policy asks for them.
# rules: allocation-family-order allocation-dual-from-one-pool allocation-single-stack-with-two allocation-prefer-both
# rules: allocation-prefer-with-one-family
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a-four}, spec: {addresses: [192.0.2.0/30]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: both}, spec: {addresses: [198.51.100.0/31, "2001:db8::/127"]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1-require}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: v1, kind: Service, metadata: {name: s2-single}, spec: {type: LoadBalancer, ipFamilyPolicy: SingleStack, ipFamilies: [IPv4, IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s3-prefer-one}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s4-prefer}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv6, IPv4]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s5-require-full}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: v1, kind: Service, metadata: {name: s6-prefer-full}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}}
