# SPDX-License-Identifier: Apache-2.0
# A new sharing key is no matter while nobody else uses the address, and others may then join; else it costs the address.
# rules: allocation-sharing-own-key-changes allocation-sharing-same-key controller-row-8-event
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: v1, kind: Service, metadata: {name: alone, creationTimestamp: "2019-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: one}}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: beside-1, creationTimestamp: "2020-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: two}}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: beside-2, creationTimestamp: "2021-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: two}}, spec: {type: LoadBalancer, ports: [{port: 81}]}}
