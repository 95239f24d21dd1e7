# SPDX-License-Identifier: Apache-2.0
# Each BGPPeer has the error that it is named after.
# rules: peer-my-asn peer-asn-missing peer-asn-twice peer-multihop-internal peer-place-missing peer-place-twice peer-address peer-source-address peer-router-id peer-bfd-profile
# rules: peer-hold-short peer-hold-from-keepalive peer-keepalive-long peer-connect-time ext-peer-restart-time ext-peer-restart-contradiction
# rules: peer-password-twice peer-secret-type peer-secret-key peer-same-place ext-peer-bfd-profiles
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Secret, metadata: {name: typed, namespace: metallb-system}, type: kubernetes.io/tls, stringData: {password: x}}
  - {apiVersion: v1, kind: Secret, metadata: {name: keyless, namespace: metallb-system}, type: kubernetes.io/basic-auth, stringData: {username: x}}
  - {apiVersion: v1, kind: Secret, metadata: {name: good, namespace: metallb-system}, type: kubernetes.io/basic-auth, stringData: {password: x}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: my-asn}, spec: {peerAddress: 203.0.113.1, myASN: 0, peerASN: 64501}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: asn-missing}, spec: {peerAddress: 203.0.113.2, myASN: 64500}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: asn-twice}, spec: {peerAddress: 203.0.113.3, myASN: 64500, peerASN: 64501, dynamicASN: external}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: multihop-internal}, spec: {peerAddress: 203.0.113.4, myASN: 64500, peerASN: 64500, ebgpMultiHop: true}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: place-missing}, spec: {myASN: 64500, peerASN: 64501}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: place-twice}, spec: {peerAddress: 203.0.113.6, myASN: 64500, peerASN: 64501, interface: eth0}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: address}, spec: {myASN: 64500, peerASN: 64501, peerAddress: tor.example.com}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: source-address}, spec: {peerAddress: 203.0.113.8, myASN: 64500, peerASN: 64501, sourceAddress: 192.0.2.0/24}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: router-id}, spec: {peerAddress: 203.0.113.9, myASN: 64500, peerASN: 64501, routerID: one}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: bfd-profile}, spec: {peerAddress: 203.0.113.10, myASN: 64500, peerASN: 64501, bfdProfile: fast}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: hold-short}, spec: {peerAddress: 203.0.113.11, myASN: 64500, peerASN: 64501, holdTime: 2s}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: hold-from-keepalive}, spec: {peerAddress: 203.0.113.12, myASN: 64500, peerASN: 64501, keepaliveTime: 900ms}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: keepalive-long}, spec: {peerAddress: 203.0.113.13, myASN: 64500, peerASN: 64501, holdTime: 30s, keepaliveTime: 31s}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: connect-time}, spec: {peerAddress: 203.0.113.14, myASN: 64500, peerASN: 64501, connectTime: 1500ms}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: restart-time}, spec: {peerAddress: 203.0.113.15, myASN: 64500, peerASN: 64501, gracefulRestart: {enabled: true, restartTime: 5000s}}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: restart-contradiction}, spec: {peerAddress: 203.0.113.16, myASN: 64500, peerASN: 64501, enableGracefulRestart: true, gracefulRestart: {enabled: false}}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: password-twice}, spec: {peerAddress: 203.0.113.17, myASN: 64500, peerASN: 64501, password: x, passwordSecret: {name: good}}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: secret-type}, spec: {peerAddress: 203.0.113.19, myASN: 64500, peerASN: 64501, passwordSecret: {name: typed}}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: secret-key}, spec: {peerAddress: 203.0.113.20, myASN: 64500, peerASN: 64501, passwordSecret: {name: keyless}}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: same-place-1}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: same-place-2}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1}}
  - {apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: {name: slow}, spec: {}}
  - {apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: {name: slower}, spec: {transmitInterval: 1000}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: two-profiles-1}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.4, bfdProfile: slow}}
  - {apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: two-profiles-2}, spec: {myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.4, peerPort: 1179, bfdProfile: slower}}
