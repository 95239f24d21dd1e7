# SPDX-License-Identifier: Apache-2.0
# arguments: --speakers n2
# rules: l2-speaker-alive
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}, spec: {}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1}, spec: {type: LoadBalancer}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: s1-1, labels: {kubernetes.io/service-name: s1}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: s2}, spec: {type: LoadBalancer}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: s2-1, labels: {kubernetes.io/service-name: s2}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: s3}, spec: {type: LoadBalancer}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: s3-1, labels: {kubernetes.io/service-name: s3}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: s4}, spec: {type: LoadBalancer}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: s4-1, labels: {kubernetes.io/service-name: s4}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
