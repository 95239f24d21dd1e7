# SPDX-License-Identifier: Apache-2.0
# Two that share an address change their key, while an older Service moves into their pool.
# rules: allocation-order-sharers-stay-together
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: b}, spec: {addresses: [198.51.100.0/28], autoAssign: false}}
  - {apiVersion: v1, kind: Service, metadata: {name: mover, creationTimestamp: "2019-01-01T00:00:00Z", annotations: {metallb.io/address-pool: b}}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: tcp, creationTimestamp: "2020-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: one}}, spec: {type: LoadBalancer, ports: [{port: 53, protocol: TCP}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: udp, creationTimestamp: "2021-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: one}}, spec: {type: LoadBalancer, ports: [{port: 53, protocol: UDP}]}}
