# SPDX-License-Identifier: Apache-2.0
# Pools for some namespaces and some Services, each with one address; who is left over gets one of the common pool.
# rules: allocation-pools-pinned-to-others-skipped allocation-pools-namespaces allocation-pools-selectors
# rules: allocation-pools-one-selector-is-enough allocation-pools-no-labels-needed allocation-pools-selects-nothing
# rules: allocation-pools-namespace-labels allocation-pools-namespace-names
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {tier: gold}}}
  - {apiVersion: v1, kind: Namespace, metadata: {name: blog, labels: {tier: tin}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: common}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: by-namespace}, spec: {addresses: [198.51.100.0/28], serviceAllocation: {priority: 9, namespaces: [blog], namespaceSelectors: [{matchLabels: {tier: gold}}]}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: by-both}, spec: {addresses: [198.51.100.32/28], serviceAllocation: {priority: 1, namespaces: [shop], serviceSelectors: [{matchLabels: {app: web}}, {matchLabels: {app: api}}]}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: for-nobody}, spec: {addresses: [203.0.113.0/28], serviceAllocation: {priority: 2, namespaceSelectors: [{matchLabels: {tier: platinum}}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: anyone}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: anyone-web, labels: {app: web}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: asks-for-nobodys, annotations: {metallb.io/address-pool: for-nobody}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: api, namespace: shop, labels: {app: api}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop, labels: {app: web}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: mail, namespace: shop, labels: {app: mail}}, spec: {type: LoadBalancer}}
  - {apiVersion: v1, kind: Service, metadata: {name: web, namespace: blog, labels: {app: web}}, spec: {type: LoadBalancer}}
