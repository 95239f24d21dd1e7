# SPDX-License-Identifier: Apache-2.0
# Who may have 192.0.2.1, 192.0.2.2 and 192.0.2.3 besides the first to ask.
# rules: allocation-sharing-same-key allocation-sharing-empty-key allocation-sharing-local-same-pods allocation-sharing-cluster-any-pods
# rules: allocation-sharing-local-without-selector allocation-sharing-selector-order allocation-sharing-port-free
# rules: allocation-sharing-protocol-apart allocation-sharing-across-namespaces allocation-sharing-counted-once
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1-first, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, selector: {app: dns}, ports: [{port: 53}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1-other-key, annotations: {metallb.io/allow-shared-ip: other}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, ports: [{port: 1}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1-other-pods, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, selector: {app: web}, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1-other-protocol, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, ports: [{port: 53, protocol: UDP}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1-same-port, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, ports: [{port: 53}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1-local-selects, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, externalTrafficPolicy: Local, selector: {app: dns}, ports: [{port: 2}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1-local-selects-nothing, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, externalTrafficPolicy: Local, ports: [{port: 3}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: of-another-namespace, namespace: shop, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, ports: [{port: 443}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s2-first, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.2, externalTrafficPolicy: Local, selector: {app: web, tier: front}, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s2-other-order, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.2, externalTrafficPolicy: Local, selector: {tier: front, app: web}, ports: [{port: 81}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s2-other-pods, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.2, externalTrafficPolicy: Local, selector: {app: web}, ports: [{port: 82}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s3-first, annotations: {metallb.io/allow-shared-ip: ""}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.3, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s3-second, annotations: {metallb.io/allow-shared-ip: ""}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.3, ports: [{port: 81}]}}
