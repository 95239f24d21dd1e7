# SPDX-License-Identifier: Apache-2.0
# Requests that cannot be met, and what they are not replaced by.
# rules: controller-row-13-event-refused allocation-exactly-requested allocation-requested-family allocation-requested-pool-agrees allocation-unknown-pool
# rules: allocation-pool-by-name-pinned allocation-pool-by-name-manual allocation-pool-by-name-full allocation-pool-lacks-family
# rules: allocation-family-two-of-one allocation-all-in-pool allocation-all-in-one-pool allocation-buggy-not-given
# rules: allocation-requested-from-pinned allocation-requested-from-manual allocation-pools-manual-skipped allocation-pools-manual-pinned-skipped
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: common}, spec: {addresses: [192.0.2.0/28, "2001:db8::/120"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a-manual}, spec: {addresses: [198.51.100.0/28], autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a-manual-pinned}, spec: {addresses: [198.51.100.16/28], autoAssign: false, serviceAllocation: {namespaces: [default], priority: 1}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: shop-only}, spec: {addresses: [203.0.113.0/28], serviceAllocation: {namespaces: [shop]}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: tiny}, spec: {addresses: [203.0.113.32/32], autoAssign: false}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: careful}, spec: {addresses: [203.0.113.254-203.0.113.255], autoAssign: false, avoidBuggyIPs: true}}
  - {apiVersion: v1, kind: Service, metadata: {name: exact}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.9}}
  - {apiVersion: v1, kind: Service, metadata: {name: family-differs}, spec: {type: LoadBalancer, ipFamilies: [IPv4], loadBalancerIP: "2001:db8::9"}}
  - {apiVersion: v1, kind: Service, metadata: {name: pools-differ, annotations: {metallb.io/address-pool: a-manual}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.10}}
  - {apiVersion: v1, kind: Service, metadata: {name: pool-unknown, annotations: {metallb.io/address-pool: comon}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: pool-of-others, annotations: {metallb.io/address-pool: shop-only}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: pool-manual, annotations: {metallb.io/address-pool: a-manual}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: tiny-1, annotations: {metallb.io/address-pool: tiny}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: tiny-2, annotations: {metallb.io/address-pool: tiny}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: six-of-four, annotations: {metallb.io/address-pool: a-manual}}, spec: {type: LoadBalancer, ipFamilies: [IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: cluster-ips-alike}, spec: {type: LoadBalancer, clusterIPs: [10.96.0.1, 10.96.0.2]}}
  - {apiVersion: v1, kind: Service, metadata: {name: half-in-pool, annotations: {metallb.io/loadBalancerIPs: "192.0.2.11,2001:db8:1::11"}}, spec: {type: LoadBalancer, ipFamilies: [IPv4, IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: in-two-pools, annotations: {metallb.io/loadBalancerIPs: "198.51.100.5,2001:db8::12"}}, spec: {type: LoadBalancer, ipFamilies: [IPv4, IPv6]}}
  - {apiVersion: v1, kind: Service, metadata: {name: buggy-asked}, spec: {type: LoadBalancer, loadBalancerIP: 203.0.113.255}}
  - {apiVersion: v1, kind: Service, metadata: {name: address-of-others}, spec: {type: LoadBalancer, loadBalancerIP: 203.0.113.5}}
  - {apiVersion: v1, kind: Service, metadata: {name: address-manual}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.7}}
  - {apiVersion: v1, kind: Service, metadata: {name: unasked}, spec: {type: LoadBalancer}}
