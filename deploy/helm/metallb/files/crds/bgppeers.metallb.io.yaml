# SPDX-License-Identifier: Apache-2.0
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: bgppeers.metallb.io
spec:
  conversion:
    strategy: Webhook
    webhook:
      clientConfig:
        service:
          name: metallb-webhook-service
          namespace: metallb-system
          path: /convert
      conversionReviewVersions:
        - v1beta1
        - v1beta2
  group: metallb.io
  names:
    kind: BGPPeer
    listKind: BGPPeerList
    plural: bgppeers
    singular: bgppeer
  scope: Namespaced
  versions:
    - additionalPrinterColumns:
        - jsonPath: .spec.peerAddress
          name: Address
          type: string
        - jsonPath: .spec.peerASN
          name: ASN
          type: string
        - jsonPath: .spec.bfdProfile
          name: BFD Profile
          type: string
        - jsonPath: .spec.ebgpMultiHop
          name: Multi Hops
          type: string
        - jsonPath: .status.sessions
          name: Sessions
          type: string
      deprecated: true
      deprecationWarning: BGPPeer v1beta1 is deprecated; change its apiVersion to v1beta2
      name: v1beta1
      schema:
        openAPIV3Schema:
          description: A BGPPeer is a router, or another BGP implementation, to which nodes send routes.
          type: object
          properties:
            apiVersion:
              description: Group and version of this object, such as metallb.io/v1beta1.
              type: string
            kind:
              description: Kind of this object.
              type: string
            metadata:
              type: object
            spec:
              description: How the session is set up.
              type: object
              properties:
                bfdProfile:
                  description: 'Name of the BFDProfile. With BFD, a failed peer is detected sooner. Default: no BFD.'
                  type: string
                ebgpMultiHop:
                  description: 'Whether there are other routers between the nodes and the peer. Not for peers in our own AS. Default:
                    false.'
                  type: boolean
                holdTime:
                  description: 'Hold time after which a session without messages from the peer is closed, at least 3s. 0s disables the hold timer. Default: three times
                    keepaliveTime, or 90s.'
                  type: string
                keepaliveTime:
                  description: 'Interval between KEEPALIVE messages, at most holdTime. Default: a third of holdTime.'
                  type: string
                myASN:
                  description: AS number of the nodes, from 1 to 4294967295.
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 4294967295
                nodeSelectors:
                  description: 'Labels of the nodes that connect to the peer. One matching selector is enough. Default: all nodes.'
                  type: array
                  items:
                    description: Matches Nodes by their labels. An empty selector matches all of them.
                    type: object
                    properties:
                      matchExpressions:
                        description: Conditions on labels. All of them must match, and so must matchLabels.
                        type: array
                        items:
                          description: 'One condition: what the label with this key must be.'
                          type: object
                          properties:
                            key:
                              description: Key of the label.
                              type: string
                            operator:
                              description: 'How the label is compared: In, NotIn, Exists or DoesNotExist.'
                              type: string
                            values:
                              description: Values to compare with, at least one.
                              type: array
                              items:
                                type: string
                              minItems: 1
                          required:
                            - key
                            - operator
                            - values
                      matchLabels:
                        description: Labels that must be present with exactly these values.
                        type: object
                        additionalProperties:
                          type: string
                password:
                  description: 'Password of the session (TCP MD5 signature, RFC 2385). Default: none.'
                  type: string
                peerASN:
                  description: AS number of the peer, from 1 to 4294967295.
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 4294967295
                peerAddress:
                  description: IP address of the peer.
                  type: string
                peerPort:
                  description: 'TCP port of the peer, at most 16384. Default: 179.'
                  type: integer
                  format: int32
                  minimum: 0
                  maximum: 16384
                routerID:
                  description: 'BGP identifier of the nodes, written as an IPv4 address. It should differ between nodes. Default: an IPv4
                    address of the node.'
                  type: string
                sourceAddress:
                  description: 'Address of the node from which it connects. Nodes without this address do not connect. Default: the
                    address on the route to the peer.'
                  type: string
              required:
                - myASN
                - peerASN
                - peerAddress
            status:
              description: The state of the sessions with this peer. Written by the controller.
              type: object
              properties:
                sessions:
                  description: 'How many sessions are up, of those that nodes should have: 2/3.'
                  type: string
      served: true
      storage: false
      subresources:
        status: {}
    - additionalPrinterColumns:
        - jsonPath: .spec.peerAddress
          name: Address
          type: string
        - jsonPath: .spec.peerASN
          name: ASN
          type: string
        - jsonPath: .spec.bfdProfile
          name: BFD Profile
          type: string
        - jsonPath: .spec.ebgpMultiHop
          name: Multi Hops
          type: string
        - jsonPath: .status.sessions
          name: Sessions
          type: string
      name: v1beta2
      schema:
        openAPIV3Schema:
          description: A BGPPeer is a router, or another BGP implementation, to which nodes send routes.
          type: object
          properties:
            apiVersion:
              description: Group and version of this object, such as metallb.io/v1beta1.
              type: string
            kind:
              description: Kind of this object.
              type: string
            metadata:
              type: object
            spec:
              description: How nodes connect to the peer. Set myASN, either peerASN or dynamicASN, and one of peerAddress,
                interface and dynamicAddress.
              type: object
              properties:
                bfdProfile:
                  description: 'Name of the BFDProfile. With BFD, a failed peer is detected sooner. Default: no BFD.'
                  type: string
                connectTime:
                  description: 'Time between two attempts to connect, in whole seconds, from 1s to 65535s. Default: 1s, and up to 10s
                    while the peer does not respond.'
                  type: string
                  x-kubernetes-validations:
                    - message: expected a duration from 1s to 65535s
                      rule: duration(self).getSeconds() >= 1 && duration(self).getSeconds() <= 65535
                    - message: expected whole seconds
                      rule: duration(self).getMilliseconds() % 1000 == 0
                disableMP:
                  description: 'Deprecated, and has no effect. Default: false.'
                  type: boolean
                  default: false
                dualStackAddressFamily:
                  description: 'Send IPv4 and IPv6 routes in this session. Default: false, which means only routes of the family of its
                    address.'
                  type: boolean
                  default: false
                dynamicAddress:
                  description: 'Alpha. Each node peers with its own default gateway of this IP family, or with up to four next hops.
                    Not with vrf. Default: none, set this, peerAddress or interface.'
                  type: string
                  enum:
                    - IPv4DefaultGateway
                    - IPv6DefaultGateway
                dynamicASN:
                  description: 'Accept any AS number that the peer sends, if it is our own (internal), or if it is another one (external).
                    Default: none, set either this or peerASN.'
                  type: string
                  enum:
                    - internal
                    - external
                ebgpMultiHop:
                  description: 'Whether there are other routers between the nodes and the peer. Not for peers in our own AS. Default:
                    false.'
                  type: boolean
                enableGracefulRestart:
                  description: 'The same as gracefulRestart.enabled. Default: false.'
                  type: boolean
                gracefulRestart:
                  description: 'Ask the peer to keep our routes while a speaker restarts (RFC 4724). Default: the peer is not asked.'
                  type: object
                  properties:
                    enabled:
                      description: Whether the peer is asked.
                      type: boolean
                    restartTime:
                      description: 'How long the peer keeps our routes, from 1s to 4095s. Default: 120s.'
                      type: string
                      default: 120s
                      x-kubernetes-validations:
                        - message: expected a duration from 1s to 4095s
                          rule: duration(self) >= duration('1s') && duration(self) <= duration('4095s')
                  required:
                    - enabled
                holdTime:
                  description: 'Hold time after which a session without messages from the peer is closed, at least 3s. 0s disables the hold timer. Default: three times
                    keepaliveTime, or 90s.'
                  type: string
                interface:
                  description: 'Name of the network interface to which the peer is connected. The speaker finds out its address. Default:
                    none, set this, peerAddress or dynamicAddress.'
                  type: string
                  pattern: ^\S*$
                keepaliveTime:
                  description: 'Interval between KEEPALIVE messages, at most holdTime. Default: a third of holdTime.'
                  type: string
                localASN:
                  description: 'AS number that the nodes use for this peer only, from 1 to 4294967295. Default: myASN.'
                  type: integer
                  format: int64
                  minimum: 1
                  maximum: 4294967295
                myASN:
                  description: AS number of the nodes, from 1 to 4294967295.
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 4294967295
                nodeSelectors:
                  description: 'Labels of the nodes that connect to the peer. One matching selector is enough. Default: all nodes.'
                  type: array
                  items:
                    description: Matches Nodes by their labels. An empty selector matches all of them.
                    type: object
                    properties:
                      matchExpressions:
                        description: Conditions on labels. All of them must match, and so must matchLabels.
                        type: array
                        items:
                          description: 'One condition: what the label with this key must be.'
                          type: object
                          properties:
                            key:
                              description: Key of the label.
                              type: string
                            operator:
                              description: 'How the label is compared: In (its value is one of values), NotIn (it is absent or its value is none of
                                values), Exists, DoesNotExist.'
                              type: string
                            values:
                              description: Values to compare with. At least one for In and NotIn; none for Exists and DoesNotExist.
                              type: array
                              items:
                                type: string
                              x-kubernetes-list-type: atomic
                          required:
                            - key
                            - operator
                        x-kubernetes-list-type: atomic
                      matchLabels:
                        description: Labels that must be present with exactly these values.
                        type: object
                        additionalProperties:
                          type: string
                    x-kubernetes-map-type: atomic
                passive:
                  description: 'Wait until the peer connects. The speakers need the flag --bgp-listen for it. Default: false.'
                  type: boolean
                password:
                  description: 'Password of the session (TCP MD5, RFC 2385). It is visible to every user who may read BGPPeers, so prefer
                    passwordSecret. Default: no password.'
                  type: string
                passwordSecret:
                  description: 'Secret that contains the password of the session. Not together with password. Default: no password.'
                  type: object
                  properties:
                    key:
                      description: 'Key of the password in the Secret. Default: password.'
                      type: string
                      default: password
                    name:
                      description: Name of the Secret. It must be in the namespace of this object, and have the type kubernetes.io/basic-auth
                        or Opaque.
                      type: string
                    namespace:
                      description: 'Has no effect. Default: the namespace of this object.'
                      type: string
                  x-kubernetes-map-type: atomic
                peerASN:
                  description: 'AS number of the peer, from 1 to 4294967295. Default: none, set either this or dynamicASN.'
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 4294967295
                peerAddress:
                  description: 'IP address of the peer. Default: none, set this, interface or dynamicAddress.'
                  type: string
                peerPort:
                  description: 'TCP port of the peer, from 1 to 16384. Default: 179.'
                  type: integer
                  format: int32
                  default: 179
                  minimum: 1
                  maximum: 16384
                routerID:
                  description: 'BGP identifier of the nodes, written as an IPv4 address. It should differ between nodes. Default: an IPv4
                    address of the node.'
                  type: string
                sourceAddress:
                  description: 'Address of the node from which it connects. Nodes without this address do not connect. Default: the
                    address on the route to the peer.'
                  type: string
                ttlSecurityHops:
                  description: 'Drop packets of the peer that come from further away than this number of hops, from 1 to 254 (GTSM, RFC
                    5082). Default: no limit.'
                  type: integer
                  format: int32
                  minimum: 1
                  maximum: 254
                vrf:
                  description: 'Name of the VRF of the nodes in which they connect. Alpha. Default: no VRF.'
                  type: string
                  pattern: ^\S*$
              required:
                - myASN
            status:
              description: The state of the sessions with this peer. Written by the controller.
              type: object
              properties:
                sessions:
                  description: 'How many sessions are up, of those that nodes should have: 2/3.'
                  type: string
      served: true
      storage: true
      subresources:
        status: {}
