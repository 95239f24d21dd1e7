# SPDX-License-Identifier: Apache-2.0
# Preferred nodes; each pool has preferences of its own, and several addresses so that chance cannot help.
# rules: l2-score-first l2-scores-add-up l2-score-of-selected l2-weights-add-up l2-preferences-stack
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Node, metadata: {name: n1, labels: {zone: a, disk: fast}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n2, labels: {zone: b, size: big}}}
  - {apiVersion: v1, kind: Node, metadata: {name: n3, labels: {zone: c, rack: "7"}}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: first}, spec: {addresses: [192.0.2.0-192.0.2.3]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: sum}, spec: {addresses: [192.0.2.16-192.0.2.19]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: selected}, spec: {addresses: [192.0.2.32-192.0.2.35]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: weights}, spec: {addresses: [192.0.2.48-192.0.2.51]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: stack}, spec: {addresses: [192.0.2.64-192.0.2.67]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: first}, spec: {ipAddressPools: [first], preferredNodeSelectors: [{weight: 1, preference: {matchLabels: {zone: c}}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: sum-1}, spec: {ipAddressPools: [sum], preferredNodeSelectors: [{weight: 10, preference: {matchLabels: {zone: a}}}, {weight: 9, preference: {matchLabels: {zone: b}}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: sum-2}, spec: {ipAddressPools: [sum], preferredNodeSelectors: [{weight: 1, preference: {matchLabels: {zone: a}}}, {weight: 9, preference: {matchLabels: {zone: b}}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: sum-3}, spec: {ipAddressPools: [sum], preferredNodeSelectors: [{weight: 12, preference: {matchLabels: {zone: c}}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: selected-1}, spec: {ipAddressPools: [selected], nodeSelectors: [{matchLabels: {zone: a}}], preferredNodeSelectors: [{weight: 1, preference: {matchLabels: {zone: a}}}, {weight: 90, preference: {matchLabels: {zone: b}}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: selected-2}, spec: {ipAddressPools: [selected], nodeSelectors: [{matchLabels: {zone: b}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: weights}, spec: {ipAddressPools: [weights], preferredNodeSelectors: [{weight: 5, preference: {matchLabels: {zone: a}}}, {weight: 4, preference: {matchLabels: {zone: b}}}, {weight: 4, preference: {matchLabels: {size: big}}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: stack-1}, spec: {ipAddressPools: [stack], preferredNodeSelectors: [{weight: 6, preference: {matchLabels: {zone: a}}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: stack-2}, spec: {ipAddressPools: [stack], preferredNodeSelectors: [{weight: 6, preference: {matchLabels: {zone: a}}}]}}
  - {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: stack-3}, spec: {ipAddressPools: [stack], interfaces: [eth0], preferredNodeSelectors: [{weight: 10, preference: {matchLabels: {zone: c}}}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: first-0}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.0}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: first-0-1, labels: {kubernetes.io/service-name: first-0}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: first-1}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: first-1-1, labels: {kubernetes.io/service-name: first-1}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: first-2}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.2}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: first-2-1, labels: {kubernetes.io/service-name: first-2}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: sum-0}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.16}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: sum-0-1, labels: {kubernetes.io/service-name: sum-0}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: sum-1}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.17}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: sum-1-1, labels: {kubernetes.io/service-name: sum-1}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: sum-2}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.18}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: sum-2-1, labels: {kubernetes.io/service-name: sum-2}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: selected-0}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.32}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: selected-0-1, labels: {kubernetes.io/service-name: selected-0}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: selected-1}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.33}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: selected-1-1, labels: {kubernetes.io/service-name: selected-1}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: selected-2}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.34}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: selected-2-1, labels: {kubernetes.io/service-name: selected-2}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: weights-0}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.48}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: weights-0-1, labels: {kubernetes.io/service-name: weights-0}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: weights-1}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.49}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: weights-1-1, labels: {kubernetes.io/service-name: weights-1}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: weights-2}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.50}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: weights-2-1, labels: {kubernetes.io/service-name: weights-2}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: stack-0}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.64}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: stack-0-1, labels: {kubernetes.io/service-name: stack-0}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: stack-1}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.65}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: stack-1-1, labels: {kubernetes.io/service-name: stack-1}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
  - {apiVersion: v1, kind: Service, metadata: {name: stack-2}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.66}}
  - {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: stack-2-1, labels: {kubernetes.io/service-name: stack-2}}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1], nodeName: n1}, {addresses: [10.1.0.1], nodeName: n2}]}
