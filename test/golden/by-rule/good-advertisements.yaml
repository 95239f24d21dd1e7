# SPDX-License-Identifier: Apache-2.0
# Odd, but right.
# rules: advertisement-range-has-one advertisement-local-pref-aggregation advertisement-local-pref-peers advertisement-local-pref-nodes advertisement-local-pref-selectors advertisement-local-pref-pools
# rules: ext-advertisement-local-pref-some-internal ext-advertisement-prepends-internal ext-bgpextras-empty
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: bgpextras, namespace: metallb-system}, data: {extras: ""}}
  - {apiVersion: v1, kind: Node, metadata: {name: n1, labels: {zone: a}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2, labels: {zone: b}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: range}, spec: {addresses: [192.0.2.1-192.0.2.100]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: lengths}, spec: {addresses: [198.51.100.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: peers}, spec: {addresses: [198.51.100.16/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: nodes}, spec: {addresses: [198.51.100.32/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: selectors}, spec: {addresses: [198.51.100.48/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: one}, spec: {addresses: [198.51.100.64/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: two}, spec: {addresses: [198.51.100.80/28]}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: inside}, spec: {peerAddress: 203.0.113.36, myASN: 64500, peerASN: 64500}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: other}, spec: {peerAddress: 203.0.113.37, myASN: 64500, peerASN: 64500}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: outside}, spec: {peerAddress: 203.0.113.38, myASN: 64500, peerASN: 64501}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: range}, spec: {ipAddressPools: [range], aggregationLength: 27}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: lengths-1}, spec: {ipAddressPools: [lengths], localPref: 100}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: lengths-2}, spec: {ipAddressPools: [lengths], localPref: 200, aggregationLength: 30}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: peers-1}, spec: {ipAddressPools: [peers], peers: [inside], localPref: 100}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: peers-2}, spec: {ipAddressPools: [peers], peers: [other], localPref: 200}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: nodes-1}, spec: {ipAddressPools: [nodes], nodeSelectors: [{matchLabels: {zone: a}}], localPref: 100}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: nodes-2}, spec: {ipAddressPools: [nodes], nodeSelectors: [{matchLabels: {zone: b}}], localPref: 200}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: selectors-1}, spec: {ipAddressPools: [selectors], serviceSelectors: [{matchLabels: {zone: a}}], localPref: 100}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: selectors-2}, spec: {ipAddressPools: [selectors], serviceSelectors: [{matchLabels: {zone: b}}], localPref: 200}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: one}, spec: {ipAddressPools: [one], localPref: 100, asPrepend: {count: 1, asn: 64500}}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: two}, spec: {ipAddressPools: [two], localPref: 200}}
