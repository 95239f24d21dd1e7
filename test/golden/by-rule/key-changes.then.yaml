# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Service, metadata: {name: alone, creationTimestamp: "2022-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: new}}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: beside-2, creationTimestamp: "2021-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: newer}}, spec: {type: LoadBalancer, ports: [{port: 81}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: joins, creationTimestamp: "2023-01-01T00:00:00Z", annotations: {metallb.io/allow-shared-ip: new}}, spec: {type: LoadBalancer, ports: [{port: 81}]}}
