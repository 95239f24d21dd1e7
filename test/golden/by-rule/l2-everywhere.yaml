# SPDX-License-Identifier: Apache-2.0
# An advertisement without any selector.
# rules: select-pools-all l2-all-addresses l2-first-address-elects l2-digest-words l2-digest-ascending l2-cluster-anywhere
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2}}
  - {apiVersion: v1, kind: Node, metadata: {name: n3}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28, "2001:db8::/120"]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}, spec: {}}
  - {apiVersion: v1, kind: Service, metadata: {name: dual-1}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: dual-1-1, labels: {kubernetes.io/service-name: dual-1}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: dual-2}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: dual-2-1, labels: {kubernetes.io/service-name: dual-2}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: dual-3}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: dual-3-1, labels: {kubernetes.io/service-name: dual-3}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: dual-4}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: dual-4-1, labels: {kubernetes.io/service-name: dual-4}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: dual-5}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: dual-5-1, labels: {kubernetes.io/service-name: dual-5}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n2}]}
