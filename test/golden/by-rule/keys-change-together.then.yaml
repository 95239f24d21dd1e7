# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Service, metadata: {name: mover, creationTimestamp: "2019-01-01T00:00:00Z", annotations: {metallb.io/address-pool: a}}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: tcp, creationTimestamp: "2020-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: two}}, spec: {type: LoadBalancer, ports: [{port: 53, protocol: TCP}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: udp, creationTimestamp: "2021-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: two}}, spec: {type: LoadBalancer, ports: [{port: 53, protocol: UDP}]}}
