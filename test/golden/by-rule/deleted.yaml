# SPDX-License-Identifier: Apache-2.0
# rules: allocation-sharing-deleted-frees
# arguments: --delete Service/default/first
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.1/32]}}
  - {apiVersion: v1, kind: Service, metadata: {name: first}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: waits}, spec: {type: LoadBalancer}}
