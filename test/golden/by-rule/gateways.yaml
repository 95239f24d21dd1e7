# SPDX-License-Identifier: Apache-2.0
# rules: ext-reserved ext-external-allowed ext-class-listed
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: lan}, spec: {addresses: [192.0.2.88-192.0.2.99]}}
  - apiVersion: metallb.io/v1beta1
    kind: IPAddressPool
    metadata: {name: open}
    spec: {addresses: [198.51.100.0/28], allowExternalIPs: true, announceClasses: [nginx]}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}}
  - {apiVersion: v1, kind: Service, metadata: {name: envoy}, spec: {type: LoadBalancer, externalIPs: [192.0.2.90]}}
  - {apiVersion: v1, kind: Service, metadata: {name: envoy-open}, spec: {type: LoadBalancer, externalIPs: [198.51.100.7]}}
  - {apiVersion: v1, kind: Service, metadata: {name: nginx}, spec: {type: LoadBalancer, loadBalancerClass: nginx}, status: {loadBalancer: {ingress: [{ip: 192.0.2.88}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: nginx-open}, spec: {type: LoadBalancer, loadBalancerClass: nginx}, status: {loadBalancer: {ingress: [{ip: 198.51.100.8}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: e1, labels: {kubernetes.io/service-name: nginx}}, endpoints: [{addresses: [10.1.1.1]}]}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: e2, labels: {kubernetes.io/service-name: nginx-open}}, endpoints: [{addresses: [10.1.1.2]}]}
