# SPDX-License-Identifier: Apache-2.0
# rules: configuration-others-follow
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}}
  - {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web-1, labels: {kubernetes.io/service-name: web}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1]}]}
