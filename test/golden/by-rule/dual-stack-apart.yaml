# SPDX-License-Identifier: Apache-2.0
# No pool has both families.
# rules: allocation-prefer-primary allocation-prefer-secondary
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a-four}, spec: {addresses: [192.0.2.0/31]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: b-six}, spec: {addresses: ["2001:db8::/128"]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1-six-first}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv6, IPv4]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s2-six-is-full}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv6, IPv4]}}
