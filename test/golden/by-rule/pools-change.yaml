# SPDX-License-Identifier: Apache-2.0
# arguments: --delete IPAddressPool/metallb-system/old-name
# rules: allocation-change-outside-dropped allocation-change-renamed-pool allocation-change-better-pool-moves-nobody
# rules: allocation-requested-from-pinned allocation-buggy-not-given controller-row-12-second-address
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: grows}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: shrinks}, spec: {addresses: [198.51.100.0/28], autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: old-name}, spec: {addresses: [198.51.100.16/28], autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: gets-pinned}, spec: {addresses: [198.51.100.32/28], autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: gets-careful}, spec: {addresses: [203.0.113.0/28], autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: gets-manual}, spec: {addresses: [203.0.113.16/28], serviceAllocation: {priority: 1, serviceSelectors: [{matchLabels: {stays: put}}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: dual}, spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: outside}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 198.51.100.9}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: renamed}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 198.51.100.19}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: pinned}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 198.51.100.39}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: buggy}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 203.0.113.0}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: manual, labels: {stays: put}}, spec: {type: LoadBalancer}}
