# SPDX-License-Identifier: Apache-2.0
# rules: controller-class-none-is-ours ext-class-prefix
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: v1, kind: Service, metadata: {name: none}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: ours}, spec: {type: LoadBalancer, loadBalancerClass: metallb.io/internal}}
  - {apiVersion: v1, kind: Service, metadata: {name: other}, spec: {type: LoadBalancer, loadBalancerClass: other}, status: {loadBalancer: {ingress: [{ip: 203.0.113.9}]}}}
