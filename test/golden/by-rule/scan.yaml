# SPDX-License-Identifier: Apache-2.0
# Which address of a pool is next, and how many it has.
# rules: allocation-scan-order-of-spec allocation-scan-network-address-used allocation-scan-buggy-skipped allocation-scan-buggy-is-ipv4
# rules: allocation-scan-capacity-without-buggy allocation-scan-capacity-unbounded allocation-scan-capacity-fits-counter
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: descending}, spec: {addresses: [192.0.2.8-192.0.2.9, 192.0.2.0-192.0.2.1]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: careful}, spec: {addresses: [198.51.100.254-198.51.101.2, "2001:db8::/126"], avoidBuggyIPs: true, autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: vast}, spec: {addresses: ["2001:db8:1::/64", "2001:db8:2::/64"], autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: wide}, spec: {addresses: ["2001:db8:3::/66"], autoAssign: false}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: s2}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: s3}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: careful-1, annotations: {metallb.io/address-pool: careful}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: careful-2, annotations: {metallb.io/address-pool: careful}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: careful-six}, spec: {type: LoadBalancer, loadBalancerIP: "2001:db8::", ipFamilies: [IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: vast, annotations: {metallb.io/address-pool: vast}}, spec: {type: LoadBalancer, ipFamilies: [IPv6]}}
