# SPDX-License-Identifier: Apache-2.0
# Every operator, on the nodes of BGPAdvertisements: who announces is who matches.
# rules: selector-all-requirements selector-any-of-several selector-in selector-not-in-absent selector-not-in selector-exists selector-does-not-exist
# rules: bgp-node-selectors bgp-unselected-node
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1, labels: {zone: a}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2, labels: {zone: a, disk: fast}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n3, labels: {zone: c}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n4}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: in}, spec: {addresses: [192.0.2.1/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: not-in}, spec: {addresses: [192.0.2.2/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: exists}, spec: {addresses: [192.0.2.3/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: does-not-exist}, spec: {addresses: [192.0.2.4/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: all}, spec: {addresses: [192.0.2.5/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: any}, spec: {addresses: [192.0.2.6/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: in}, spec: {ipAddressPools: [in], nodeSelectors: [{matchExpressions: [{key: zone, operator: In, values: [a, b]}]}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: not-in}, spec: {ipAddressPools: [not-in], nodeSelectors: [{matchExpressions: [{key: zone, operator: NotIn, values: [a, b]}]}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: exists}, spec: {ipAddressPools: [exists], nodeSelectors: [{matchExpressions: [{key: zone, operator: Exists}]}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: does-not-exist}, spec: {ipAddressPools: [does-not-exist], nodeSelectors: [{matchExpressions: [{key: zone, operator: DoesNotExist}]}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: all}, spec: {ipAddressPools: [all], nodeSelectors: [{matchLabels: {zone: a, disk: fast}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: any}, spec: {ipAddressPools: [any], nodeSelectors: [{matchLabels: {zone: a}}, {matchLabels: {zone: c}}]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: tor}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 203.0.113.1}}
  - {apiVersion: v1, kind: Service, metadata: {name: in}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: in-1, labels: {kubernetes.io/service-name: in}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: not-in}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.2}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: not-in-1, labels: {kubernetes.io/service-name: not-in}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: exists}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.3}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: exists-1, labels: {kubernetes.io/service-name: exists}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: does-not-exist}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.4}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: does-not-exist-1, labels: {kubernetes.io/service-name: does-not-exist}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: all}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.5}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: all-1, labels: {kubernetes.io/service-name: all}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: any}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.6}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: any-1, labels: {kubernetes.io/service-name: any}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
