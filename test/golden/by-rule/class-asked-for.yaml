# SPDX-License-Identifier: Apache-2.0
# rules: controller-class-flag-excludes-none controller-class-flag-must-equal ext-class-list
# arguments: --lb-class edge,example.com/core
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: v1, kind: Service, metadata: {name: core}, spec: {type: LoadBalancer, loadBalancerClass: example.com/core}}
  - {apiVersion: v1, kind: Service, metadata: {name: edge}, spec: {type: LoadBalancer, loadBalancerClass: edge}}
  - {apiVersion: v1, kind: Service, metadata: {name: none}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: other}, spec: {type: LoadBalancer, loadBalancerClass: other}}
  - {apiVersion: v1, kind: Service, metadata: {name: ours-by-prefix}, spec: {type: LoadBalancer, loadBalancerClass: metallb.io/internal}}
