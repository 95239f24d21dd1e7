# SPDX-License-Identifier: Apache-2.0
# Two Services shared an address, and the older one asked for the port of the other, too, while no controller led.
# rules: allocation-order-last-changed-goes
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: v1, kind: Service, metadata: {name: greedy, creationTimestamp: "2019-01-01T00:00:00Z", resourceVersion: "1000", annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.7}]}}}
  - {apiVersion: v1, kind: Service, metadata: {name: held-it, creationTimestamp: "2020-01-01T00:00:00Z", resourceVersion: "999", annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, ports: [{port: 53, protocol: TCP}]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.7}]}}}
