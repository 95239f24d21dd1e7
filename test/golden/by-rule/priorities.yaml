# SPDX-License-Identifier: Apache-2.0
# Pools of one address each; Services take them in the order of priority, the common pool last.
# rules: allocation-pools-priority-ascending allocation-pools-priority-zero-last allocation-pools-priority-only ext-ties-by-name
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a-zero}, spec: {addresses: [192.0.2.0/32], serviceAllocation: {priority: 0}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: b-fifty}, spec: {addresses: [192.0.2.50/32], serviceAllocation: {priority: 50}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: d-ten}, spec: {addresses: [192.0.2.11/32], serviceAllocation: {priority: 10}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: c-ten}, spec: {addresses: [192.0.2.10/32], serviceAllocation: {priority: 10}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a-common}, spec: {addresses: [198.51.100.0/32]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: s2}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: s3}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: s4}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: s5}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: s6}, spec: {type: LoadBalancer}}
