# SPDX-License-Identifier: Apache-2.0
# What routes say; every pool has advertisements of its own.
# rules: bgp-aggregation-v4 bgp-aggregation-v6 bgp-aggregation-masks bgp-local-pref bgp-local-pref-zero bgp-communities-merged bgp-communities-sorted bgp-large-sorted
# rules: bgp-alias-first bgp-conflicting ext-med-lowest ext-prepend-external ext-prepend-asn ext-prepend-own ext-prepend-longest
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: aggregate}, spec: {addresses: [192.0.2.0/26, "2001:db8::/112"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: union}, spec: {addresses: [198.51.100.1/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: alias}, spec: {addresses: [198.51.100.2/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: conflict}, spec: {addresses: [198.51.100.3/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: zero}, spec: {addresses: [198.51.100.4/32]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: longest}, spec: {addresses: [198.51.100.5/32]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: inside}, spec: {myASN: 64500, peerASN: 64500, peerAddress: 203.0.113.1, dualStackAddressFamily: true}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: outside}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 203.0.113.2, localASN: 64999}}
  - {apiVersion: metallb.io/v1beta1, kind: Community, metadata: {name: c}, spec: {communities: [{name: gold, value: "64500:7"}, {name: "64500:8", value: "64500:9"}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: aggregate}, spec: {ipAddressPools: [aggregate], aggregationLength: 27, aggregationLengthV6: 120, localPref: 300}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: union-1}, spec: {ipAddressPools: [union], med: 50, asPrepend: {count: 2}, communities: ["64500:300", "large:64500:20:1"]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: union-2}, spec: {ipAddressPools: [union], med: 20, communities: ["64500:20", "large:64500:3:1", "64499:999"]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: alias}, spec: {ipAddressPools: [alias], asPrepend: {count: 1, asn: 65010}, communities: ["gold", "64500:8"]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: conflict-1}, spec: {ipAddressPools: [conflict], localPref: 100, serviceSelectors: [{matchLabels: {app: web}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: conflict-2}, spec: {ipAddressPools: [conflict], localPref: 200, serviceSelectors: [{matchLabels: {tier: front}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: zero}, spec: {ipAddressPools: [zero], localPref: 0}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: longest-1}, spec: {ipAddressPools: [longest], asPrepend: {count: 1, asn: 65001}}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: longest-2}, spec: {ipAddressPools: [longest], asPrepend: {count: 3, asn: 65002}}}
  - {apiVersion: v1, kind: Service, metadata: {name: aggregated, annotations: {metallb.io/loadBalancerIPs: "192.0.2.45,2001:db8::f05"}}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: aggregated-1, labels: {kubernetes.io/service-name: aggregated}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: union}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.1}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: union-1, labels: {kubernetes.io/service-name: union}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: alias}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.2}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: alias-1, labels: {kubernetes.io/service-name: alias}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: zero}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.4}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: zero-1, labels: {kubernetes.io/service-name: zero}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: longest}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.5}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: longest-1, labels: {kubernetes.io/service-name: longest}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: conflict, labels: {app: web, tier: front}}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.3}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: conflict-1, labels: {kubernetes.io/service-name: conflict}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
