# SPDX-License-Identifier: Apache-2.0
# By the hash, the order for both addresses is n3, n1, n2. But n3 is out of service, and only n2 is in 192.0.2.0/24.
# arguments: --networks n1=203.0.113.0/24 --networks n2=192.0.2.0/24
# rules: l2-out-of-service l2-in-network l2-none-in-network
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2}}
  - {apiVersion: v1, kind: Node, metadata: {name: n3}, spec: {taints: [{key: node.kubernetes.io/out-of-service, effect: NoExecute}]}, status: {conditions: [{type: Ready, status: Unknown}]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: both}, spec: {addresses: [192.0.2.0/24, 198.51.100.0/24]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}}
  - {apiVersion: v1, kind: Service, metadata: {name: near}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.6}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: near-1, labels: {kubernetes.io/service-name: near}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}]}
  - {apiVersion: v1, kind: Service, metadata: {name: routed}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.10}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: routed-1, labels: {kubernetes.io/service-name: routed}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}]}
