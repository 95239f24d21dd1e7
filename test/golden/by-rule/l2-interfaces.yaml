# SPDX-License-Identifier: Apache-2.0
# Interfaces that advertisements name, and those that nodes have.
# arguments: --interfaces n1=eth0,eth1 --interfaces n2=eth7
# rules: l2-interfaces-all l2-interfaces-union l2-interfaces-of-own l2-lacks-interfaces l2-interfaces-unknown
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1, labels: {zone: a}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2, labels: {zone: b}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n3, labels: {zone: c}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: one}, spec: {addresses: [192.0.2.1/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: several}, spec: {addresses: [192.0.2.2/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: open}, spec: {addresses: [192.0.2.3/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: unknown}, spec: {addresses: [192.0.2.4/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: lacking}, spec: {addresses: [192.0.2.5/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: several-1}, spec: {ipAddressPools: [several], interfaces: [eth1], nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: several-2}, spec: {ipAddressPools: [several], interfaces: [eth0], nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: open-1}, spec: {ipAddressPools: [open], interfaces: [eth0], nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: open-2}, spec: {ipAddressPools: [open], nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: one-a}, spec: {ipAddressPools: [one], interfaces: [eth0], nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: one-b}, spec: {ipAddressPools: [one], interfaces: [eth5], nodeSelectors: [{matchLabels: {zone: b}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: unknown}, spec: {ipAddressPools: [unknown], interfaces: [eth9]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: lacking}, spec: {ipAddressPools: [lacking], interfaces: [eth0], nodeSelectors: [{matchLabels: {zone: a}}, {matchLabels: {zone: b}}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: own}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: own-1, labels: {kubernetes.io/service-name: own}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: several}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.2}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: several-1, labels: {kubernetes.io/service-name: several}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: open}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.3}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: open-1, labels: {kubernetes.io/service-name: open}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: unknown}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.4}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: unknown-1, labels: {kubernetes.io/service-name: unknown}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: lacking}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.5}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: lacking-1, labels: {kubernetes.io/service-name: lacking}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
