# SPDX-License-Identifier: Apache-2.0
# rules: controller-row-8-other-family-stays
# The pool had 2001:db8:1::/64.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: lan}
spec: {addresses: [192.0.2.0/28, "2001:db8:2::/64"]}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: lan}
---
apiVersion: v1
kind: Service
metadata: {name: automatic}
spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}
status: {loadBalancer: {ingress: [{ip: 192.0.2.5}, {ip: "2001:db8:1::5"}]}}
---
apiVersion: v1
kind: Service
metadata:
  name: pinned
  annotations: {metallb.io/loadBalancerIPs: "192.0.2.6,2001:db8:1::6"}
spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack}
status: {loadBalancer: {ingress: [{ip: 192.0.2.6}, {ip: "2001:db8:1::6"}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: pinned-1, labels: {kubernetes.io/service-name: pinned}}
addressType: IPv4
endpoints: [{addresses: [10.244.0.5]}]
