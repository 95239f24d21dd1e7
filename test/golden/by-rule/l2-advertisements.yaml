# SPDX-License-Identifier: Apache-2.0
# Which advertisement is for which node, pool and Service.
# rules: l2-endpoint-needed l2-service-selectors l2-shared-with-selectors l2-shared-whatever-value l2-unselected-node
# rules: select-nodes select-pools-by-name select-pools-by-label select-pools-all
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1, labels: {zone: a}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2, labels: {zone: b}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: common}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: named}, spec: {addresses: [198.51.100.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: labelled, labels: {tier: gold}}, spec: {addresses: [198.51.100.16/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: bare}, spec: {addresses: [198.51.100.32/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: selective}, spec: {addresses: [198.51.100.48/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: zone-a}, spec: {ipAddressPools: [common], nodeSelectors: [{matchLabels: {zone: a}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: zone-b}, spec: {ipAddressPools: [named], ipAddressPoolSelectors: [{matchLabels: {tier: gold}}], nodeSelectors: [{matchLabels: {zone: b}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: web-only}, spec: {ipAddressPools: [selective], serviceSelectors: [{matchLabels: {app: web}}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: no-endpoints}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1}}
  - {apiVersion: v1, kind: Service, metadata: {name: not-ready}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.2}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: not-ready-1, labels: {kubernetes.io/service-name: not-ready}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1, conditions: {ready: false}}]}
  - {apiVersion: v1, kind: Service, metadata: {name: zone-a}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.3}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: zone-a-1, labels: {kubernetes.io/service-name: zone-a}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: by-name}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.1}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: by-name-1, labels: {kubernetes.io/service-name: by-name}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: by-label}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.17}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: by-label-1, labels: {kubernetes.io/service-name: by-label}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: unadvertised}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.33}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: unadvertised-1, labels: {kubernetes.io/service-name: unadvertised}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: web, labels: {app: web}}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.49}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web-1, labels: {kubernetes.io/service-name: web}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: not-web}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.50}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: not-web-1, labels: {kubernetes.io/service-name: not-web}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: shares, labels: {app: web}, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.51, ports: [{port: 80}]}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: shares-1, labels: {kubernetes.io/service-name: shares}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: shares-of-old, labels: {app: web}, annotations: {metallb.universe.tf/allow-shared-ip: ""}}, spec: {type: LoadBalancer, loadBalancerIP: 198.51.100.52, ports: [{port: 80}]}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: shares-of-old-1, labels: {kubernetes.io/service-name: shares-of-old}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: shares-unselected, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.4, ports: [{port: 80}]}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: shares-unselected-1, labels: {kubernetes.io/service-name: shares-unselected}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
