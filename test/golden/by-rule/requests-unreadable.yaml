# SPDX-License-Identifier: Apache-2.0
# Lists of requested addresses that make no sense.
# rules: allocation-request-three allocation-request-one-family
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28, "2001:db8::/120"]}}
  - {apiVersion: v1, kind: Service, metadata: {name: both, annotations: {metallb.io/loadBalancerIPs: "192.0.2.1,2001:db8::1"}}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}}
  - {apiVersion: v1, kind: Service, metadata: {name: one-family, annotations: {metallb.io/loadBalancerIPs: "192.0.2.2,192.0.2.3"}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: three, annotations: {metallb.io/loadBalancerIPs: "192.0.2.4,2001:db8::4,192.0.2.5"}}, spec: {type: LoadBalancer}}
