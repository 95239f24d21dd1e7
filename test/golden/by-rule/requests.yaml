# SPDX-License-Identifier: Apache-2.0
# What Services ask for, and under which annotation.
# rules: controller-annotation-current-first controller-annotation-older-honoured controller-annotation-empty-is-present
# rules: controller-request-blanks controller-request-one-place controller-request-spec-has-one controller-request-two-families
# rules: controller-row-13-event-assigned controller-row-deprecated-event controller-row-6-nothing-held controller-row-10-event-without-address
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28, "2001:db8::/120"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: b}, spec: {addresses: [198.51.100.0/28]}}
  - {apiVersion: v1, kind: Service, metadata: {name: current-first, annotations: {metallb.io/address-pool: b, metallb.universe.tf/address-pool: a}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: older-only, annotations: {metallb.universe.tf/address-pool: b}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: emptied, annotations: {metallb.io/address-pool: "", metallb.universe.tf/address-pool: b}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: blanks, annotations: {metallb.io/loadBalancerIPs: " 192.0.2.9 , 2001:db8::9 "}}, spec: {type: LoadBalancer, ipFamilies: [IPv4, IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: both-places, annotations: {metallb.io/loadBalancerIPs: 192.0.2.7}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.8}}
  - {apiVersion: v1, kind: Service, metadata: {name: list-in-spec}, spec: {type: LoadBalancer, loadBalancerIP: "192.0.2.10,2001:db8::10", ipFamilies: [IPv4, IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: same-family-twice, annotations: {metallb.io/loadBalancerIPs: "192.0.2.11,192.0.2.12"}}, spec: {type: LoadBalancer}}
