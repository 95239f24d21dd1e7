# SPDX-License-Identifier: Apache-2.0
# Together with the objects of ../../framework/connections/connections-fixture.ts, these make the released version store each of its formats.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: kept, namespace: metallb-system}
spec:
  addresses: [192.168.1.200-192.168.1.219]
  autoAssign: false
  retainFor: 24h
  announceClasses: [example.com/gateway]
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: kept, namespace: metallb-system}
spec:
  ipAddressPools: [kept]
  interfaces: [eth0]
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: global
  namespace: metallb-system
  annotations: {fleet.metallb.io/shared: "true"}
spec:
  addresses: [203.0.113.10/32]
  autoAssign: false
  serviceAllocation: {namespaces: [default]}
---
apiVersion: metallb.io/v1beta1
kind: Community
metadata: {name: names, namespace: metallb-system}
spec:
  communities: [{name: customers, value: "64500:100"}]
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {name: global, namespace: metallb-system}
spec:
  ipAddressPools: [global]
  communities: [customers]
---
apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: {name: fast, namespace: metallb-system}
spec: {transmitInterval: 100, receiveInterval: 100, detectMultiplier: 3}
---
# No node has this peer. v1beta1 lacks two of its fields, and keeps them in an annotation.
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {name: spare, namespace: metallb-system}
spec:
  myASN: 64500
  dynamicASN: external
  peerAddress: 192.168.1.101
  connectTime: 5s
  bfdProfile: fast
  nodeSelectors: [{matchLabels: {rack: spare}}]
---
apiVersion: v1
kind: Secret
metadata: {name: client-password, namespace: metallb-system}
type: kubernetes.io/basic-auth
stringData: {password: only-for-this-test}
---
apiVersion: fleet.metallb.io/v1alpha1
kind: GlobalService
metadata: {name: shop, namespace: default}
spec:
  address: 203.0.113.10
  clusters: [{name: a}]
  policy: failover
  healthCheck: {tcp: {port: 80}}
---
apiVersion: ipam.metallb.io/v1alpha1
kind: AddressReservation
metadata: {name: front-door, namespace: metallb-system}
spec: {addresses: [192.168.1.218], namespaces: [default]}
---
apiVersion: ipam.metallb.io/v1alpha1
kind: AddressReservation
metadata: {name: unused, namespace: metallb-system}
spec: {pool: kept, namespaces: [default]}
