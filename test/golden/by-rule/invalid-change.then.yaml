# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [198.51.100.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: wrong}, spec: {communities: [none]}}
  - {apiVersion: v1, kind: Service, metadata: {name: later}, spec: {type: LoadBalancer}}
