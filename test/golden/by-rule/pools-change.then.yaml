# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: grows}, spec: {addresses: [192.0.2.0/28, "2001:db8::/120"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: shrinks}, spec: {addresses: [198.51.100.0/29], autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: new-name}, spec: {addresses: [198.51.100.16/28], autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: gets-pinned}, spec: {addresses: [198.51.100.32/28], autoAssign: false, serviceAllocation: {namespaces: [shop]}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: gets-careful}, spec: {addresses: [203.0.113.0/28], autoAssign: false, avoidBuggyIPs: true}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: gets-manual}, spec: {addresses: [203.0.113.16/28], autoAssign: false}}
