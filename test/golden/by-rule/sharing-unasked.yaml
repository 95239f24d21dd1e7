# SPDX-License-Identifier: Apache-2.0
# rules: allocation-sharing-first-shared
apiVersion: v1
kind: List
items:
  - {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s1, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s2, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: s3, annotations: {metallb.io/allow-shared-ip: k}}, spec: {type: LoadBalancer, ports: [{port: 443}]}}
