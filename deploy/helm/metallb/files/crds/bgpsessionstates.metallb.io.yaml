# SPDX-License-Identifier: Apache-2.0
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: bgpsessionstates.metallb.io
spec:
  group: metallb.io
  names:
    kind: BGPSessionState
    listKind: BGPSessionStateList
    plural: bgpsessionstates
    singular: bgpsessionstate
  scope: Namespaced
  versions:
    - additionalPrinterColumns:
        - jsonPath: .status.node
          name: Node
          type: string
        - jsonPath: .status.peer
          name: Peer
          type: string
        - jsonPath: .status.vrf
          name: VRF
          type: string
        - jsonPath: .status.bgpStatus
          name: BGP
          type: string
        - jsonPath: .status.bfdStatus
          name: BFD
          type: string
        - jsonPath: .status.bgpPeer
          name: BGPPeer
          priority: 10
          type: string
        - jsonPath: .status.message
          name: Message
          priority: 10
          type: string
      name: v1beta1
      schema:
        openAPIV3Schema:
          description: BGPSessionState reports whether a node has a session with a router. Written by the speaker of that
            node; there is nothing to configure.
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
              description: Not used.
              type: object
            status:
              description: The state of the session.
              type: object
              properties:
                addressFamilies:
                  description: The negotiated address families, ipv4 and ipv6, separated by a comma; empty unless the session is established.
                  type: string
                bfdStatus:
                  description: State of the BFD session with this router, up or down; N/A if the BGPPeer has no bfdProfile.
                  type: string
                bgpPeer:
                  description: Name of the BGPPeer that configures the session.
                  type: string
                bgpStatus:
                  description: Established, if routes are sent; Active, if the node tries to reach the router or waits for it;
                    Idle, if it does not try.
                  type: string
                gracefulRestartTime:
                  description: How long the router keeps the routes after it has lost the session, such as 120s; empty unless
                    the session is established with graceful restart.
                  type: string
                holdTime:
                  description: The negotiated hold time, such as 90s; 0s if the session never expires; empty unless it is established.
                  type: string
                message:
                  description: Why there is no session, as far as the node knows. For an established session, the omitted and missing capabilities, and what is not checked.
                  type: string
                node:
                  description: Name of the node.
                  type: string
                omittedCapabilities:
                  description: The capabilities that the OPEN of an established session omits because the router rejected them. Each is
                    one of hostname, extendedMessage, gracefulRestart, routeRefresh, extendedNextHop, fourOctetAs, ipv4 and ipv6.
                  type: array
                  maxItems: 16
                  items:
                    type: string
                    maxLength: 32
                peer:
                  description: Address of the router, or the interface to it. IPv6 addresses are written in full and with
                    dashes, as in the label.
                  type: string
                peerLocation:
                  description: Local if the peer is a daemon on the same node, which passes the routes on; empty otherwise.
                  type: string
                vrf:
                  description: VRF of the session; empty for the default one.
                  type: string
      served: true
      storage: true
      subresources:
        status: {}
