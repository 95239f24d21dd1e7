# SPDX-License-Identifier: Apache-2.0
# Services that hold something already, each with its own reason to keep it or to lose it.
# rules: controller-row-1-other-type controller-row-5-require-dual controller-row-5-event
# rules: controller-row-7-family-changed controller-row-7-unreadable-status controller-row-7-headless-keeps controller-row-7-headless-warning
# rules: controller-row-8-revalidated controller-row-8-event controller-row-9-other-pool-asked
# rules: controller-row-10-invalid-request-keeps controller-row-10-event
# rules: controller-row-11-other-addresses-asked controller-row-11-as-a-set controller-row-deprecated-quiet
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/26, "2001:db8::/120"]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: b}, spec: {addresses: [198.51.100.0/28], autoAssign: false}}
  - {apiVersion: v1, kind: Service, metadata: {name: not-any-more}, spec: {type: ClusterIP}, status: {loadBalancer: {ingress: [{ip: 192.0.2.0}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: hostname-beside}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{hostname: lb.example.com}, {ip: 192.0.2.20}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: one-cluster-ip}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack, clusterIPs: [10.96.0.1]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.21}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: was-six}, spec: {type: LoadBalancer, clusterIP: 10.96.0.2}, status: {loadBalancer: {ingress: [{ip: "2001:db8::22"}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: two-of-one-family}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 192.0.2.23}, {ip: 192.0.2.24}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: headless}, spec: {type: LoadBalancer, clusterIP: None}, status: {loadBalancer: {ingress: [{ip: 192.0.2.25}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: twin-1, creationTimestamp: "2024-01-01T00:00:00Z"}, spec: {type: LoadBalancer, ports: [{port: 80}]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.26}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: twin-2, creationTimestamp: "2024-01-02T00:00:00Z"}, spec: {type: LoadBalancer, ports: [{port: 81}]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.26}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: in-no-pool}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 203.0.113.1}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: elsewhere-asked, annotations: {metallb.io/address-pool: b}}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 192.0.2.27}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: bad-request}, spec: {type: LoadBalancer, loadBalancerIP: nonsense}, status: {loadBalancer: {ingress: [{ip: 192.0.2.28}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: other-asked}, spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.50}, status: {loadBalancer: {ingress: [{ip: 192.0.2.29}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: same-in-other-order, annotations: {metallb.io/loadBalancerIPs: "2001:db8::30,192.0.2.30"}}, spec: {type: LoadBalancer, ipFamilies: [IPv4, IPv6]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.30}, {ip: "2001:db8::30"}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: settled, annotations: {metallb.io/ip-allocated-from-pool: a, metallb.universe.tf/address-pool: a}}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 192.0.2.31}]}}}
