# SPDX-License-Identifier: Apache-2.0
# After a restart: four addresses, more who want one.
# rules: allocation-order-unchanged-first allocation-order-movers-before-new allocation-order-more-addresses-first
# rules: allocation-order-older-first allocation-order-then-by-name
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/29, "2001:db8::/125"]}}
  - {apiVersion: v1, kind: Service, metadata: {name: must-move, creationTimestamp: "2020-01-01T00:00:00Z"}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 203.0.113.1}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: stays, creationTimestamp: "2024-01-01T00:00:00Z"}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 192.0.2.0}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: moves-two, creationTimestamp: "2024-01-01T00:00:00Z"}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}, status: {loadBalancer: {ingress: [{ip: 203.0.113.2}, {ip: "2001:db8:9::2"}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: new-a, creationTimestamp: "2019-01-02T00:00:00Z"}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: new-z, creationTimestamp: "2019-01-01T00:00:00Z"}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: new-b, creationTimestamp: "2019-01-02T00:00:00Z"}, spec: {type: LoadBalancer}}
