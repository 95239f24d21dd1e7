# SPDX-License-Identifier: Apache-2.0
# Several Services on one aggregate, each with advertisements of its own pool: one route, merged.
# rules: ext-merge-communities ext-merge-large ext-merge-local-pref ext-merge-med ext-merge-prepend
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: inside}, spec: {myASN: 64500, peerASN: 64500, peerAddress: 203.0.113.1}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: outside}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 203.0.113.2}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.1/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: one}, spec: {serviceSelectors: [{matchLabels: {app: one}}], localPref: 100, med: 30, asPrepend: {count: 3}, communities: ["64500:1", "large:64500:1:1"]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: two}, spec: {serviceSelectors: [{matchLabels: {app: two}}], localPref: 200, med: 20, asPrepend: {count: 1}, communities: ["64500:2", "large:64500:2:2"]}}
  - {apiVersion: v1, kind: Service, metadata: {name: one, labels: {app: one}, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: one-1, labels: {kubernetes.io/service-name: one}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: two, labels: {app: two}, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, ports: [{port: 81}]}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: two-1, labels: {kubernetes.io/service-name: two}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
