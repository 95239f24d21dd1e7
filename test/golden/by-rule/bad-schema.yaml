# SPDX-License-Identifier: Apache-2.0
# What the schema refuses.
# rules: schema-bfd-interval
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: {name: least}, spec: {receiveInterval: 10}}
  - {apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: {name: too-fast}, spec: {receiveInterval: 9}}
