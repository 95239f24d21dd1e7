# SPDX-License-Identifier: Apache-2.0
# Which namespace objects of metallb.io are in.
# rules: manifests-wrong-namespace manifests-own-namespace
# arguments: --namespace lb
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: implicit}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: explicit, namespace: lb}, spec: {addresses: [192.0.2.16/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: elsewhere, namespace: metallb-system}, spec: {addresses: [192.0.2.32/28]}}
