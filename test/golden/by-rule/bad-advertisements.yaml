# SPDX-License-Identifier: Apache-2.0
# rules: advertisement-selectors-and-aggregation advertisement-wider-than-pool advertisement-every-entry advertisement-local-pref-conflict advertisement-local-pref-both-families
# rules: advertisement-local-pref-all-peers advertisement-echo-ipv6 ext-advertisement-local-pref-external ext-advertisement-prepends-peer ext-bgpextras-refused
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: bgpextras, namespace: metallb-system}, data: {extras: "router bgp 1"}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: narrow}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: uneven}, spec: {addresses: [198.51.100.0/25, 198.51.100.128/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: preferred}, spec: {addresses: [203.0.113.0/28, "2001:db8:1::/64"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: six}, spec: {addresses: ["2001:db8::/64"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: loop}, spec: {addresses: [203.0.113.32/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: outside}, spec: {addresses: [203.0.113.64/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: {name: echo}, spec: {echoMode: true}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: tor}, spec: {peerAddress: 203.0.113.34, myASN: 64500, peerASN: 64501}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: echo}, spec: {peerAddress: 203.0.113.35, myASN: 64500, peerASN: 64501, bfdProfile: echo}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: selectors}, spec: {ipAddressPools: [uneven], peers: [tor], aggregationLength: 30, serviceSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: wider}, spec: {ipAddressPools: [narrow], peers: [tor], aggregationLength: 24}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: every-entry}, spec: {ipAddressPools: [uneven], peers: [tor], aggregationLength: 26}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: prefers-1}, spec: {ipAddressPools: [preferred], localPref: 100, aggregationLength: 30}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: prefers-2}, spec: {ipAddressPools: [preferred], peers: [tor], localPref: 200, aggregationLength: 31}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: echo}, spec: {ipAddressPools: [six], peers: [echo]}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: loop}, spec: {ipAddressPools: [loop], peers: [tor], asPrepend: {count: 1, asn: 64501}}}
  - {apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: outside}, spec: {ipAddressPools: [outside], peers: [tor], localPref: 300}}
