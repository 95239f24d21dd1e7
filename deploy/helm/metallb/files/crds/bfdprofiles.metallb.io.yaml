# SPDX-License-Identifier: Apache-2.0
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: bfdprofiles.metallb.io
spec:
  group: metallb.io
  names:
    kind: BFDProfile
    listKind: BFDProfileList
    plural: bfdprofiles
    singular: bfdprofile
  scope: Namespaced
  versions:
    - additionalPrinterColumns:
        - jsonPath: .spec.passiveMode
          name: Passive Mode
          type: boolean
        - jsonPath: .spec.transmitInterval
          name: Transmit Interval
          type: integer
        - jsonPath: .spec.receiveInterval
          name: Receive Interval
          type: integer
        - jsonPath: .spec.detectMultiplier
          name: Multiplier
          type: integer
      name: v1beta1
      schema:
        openAPIV3Schema:
          description: A BFDProfile configures fast failure detection for BGP peers (Bidirectional Forwarding Detection, RFC 5880).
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
              description: Intervals and options of the BFD sessions that use this profile.
              type: object
              properties:
                detectMultiplier:
                  description: 'Number of missing packets after which the peer counts as dead, from 2 to 255. Default: 3.'
                  type: integer
                  format: int32
                  minimum: 2
                  maximum: 255
                echoInterval:
                  description: 'Interval between echo packets in milliseconds, from 10 to 60000. Default: 50.'
                  type: integer
                  format: int32
                  minimum: 10
                  maximum: 60000
                echoMode:
                  description: 'Also send packets that the peer sends back (echoes), and let the peer do the same. Not for peers that get
                    IPv6 routes. Default: false.'
                  type: boolean
                minimumTtl:
                  description: 'Drop packets that arrive with a lower TTL, from 1 to 254. Only applies to peers that are not on a network
                    of the node. Default: 254.'
                  type: integer
                  format: int32
                  minimum: 1
                  maximum: 254
                passiveMode:
                  description: 'Wait for the first packet of the peer. Default: false.'
                  type: boolean
                receiveInterval:
                  description: 'Interval in milliseconds at which the peer may send packets, from 10 to 60000. Default: 300.'
                  type: integer
                  format: int32
                  minimum: 10
                  maximum: 60000
                strictStart:
                  description: 'Connect by BGP only when BFD is up. Default: false.'
                  type: boolean
                transmitInterval:
                  description: 'Interval in milliseconds at which nodes send packets, from 10 to 60000. The peer may ask for a longer one.
                    Default: 300.'
                  type: integer
                  format: int32
                  minimum: 10
                  maximum: 60000
            status:
              description: Not used.
              type: object
      served: true
      storage: true
      subresources:
        status: {}
