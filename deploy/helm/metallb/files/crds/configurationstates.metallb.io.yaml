# SPDX-License-Identifier: Apache-2.0
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: configurationstates.metallb.io
spec:
  group: metallb.io
  names:
    kind: ConfigurationState
    listKind: ConfigurationStateList
    plural: configurationstates
    singular: configurationstate
  scope: Namespaced
  versions:
    - additionalPrinterColumns:
        - jsonPath: .status.result
          name: Result
          type: string
        - jsonPath: .status.errorSummary
          name: ErrorSummary
          type: string
        - jsonPath: .metadata.creationTimestamp
          name: Age
          type: date
      name: v1beta1
      schema:
        openAPIV3Schema:
          description: ConfigurationState reports whether the controller, or the speaker of one node, could use the configuration.
            Written by them; there is nothing to configure.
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
            status:
              description: Whether the configuration is valid.
              type: object
              properties:
                conditions:
                  description: The state in detail.
                  type: array
                  items:
                    description: One aspect of the state.
                    type: object
                    properties:
                      lastTransitionTime:
                        description: When status last changed.
                        type: string
                        format: date-time
                      message:
                        description: What is wrong, in words; empty if nothing is.
                        type: string
                        maxLength: 32768
                      observedGeneration:
                        description: The metadata.generation for which this was found.
                        type: integer
                        format: int64
                        minimum: 0
                      reason:
                        description: Why, in one word.
                        type: string
                        maxLength: 1024
                        minLength: 1
                        pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      status:
                        description: True, False or Unknown.
                        type: string
                        enum:
                          - 'True'
                          - 'False'
                          - Unknown
                      type:
                        description: Which aspect this is.
                        type: string
                        maxLength: 316
                        pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                    required:
                      - lastTransitionTime
                      - message
                      - reason
                      - status
                      - type
                  x-kubernetes-list-map-keys:
                    - type
                  x-kubernetes-list-type: map
                drain:
                  description: The result of draining the node. Present once the speaker has handed over all that other nodes can announce.
                  type: object
                  properties:
                    bgpServices:
                      description: The first Services that the node still announces by BGP, as namespace/name.
                      type: array
                      maxItems: 100
                      items:
                        type: string
                        maxLength: 127
                    id:
                      description: The value of the annotation metallb.io/drain that this result is for; empty for a cordon.
                      type: string
                      maxLength: 1024
                    layer2Services:
                      description: The first Services that the node still announces on Layer 2, as namespace/name.
                      type: array
                      maxItems: 100
                      items:
                        type: string
                        maxLength: 127
                    memberlistDisabled:
                      description: True if the speaker runs without memberlist, and therefore cannot hand over Layer 2 addresses.
                      type: boolean
                    remaining:
                      description: The number of announcements that the node still makes, one for each Service and protocol.
                      type: integer
                      format: int64
                      minimum: 0
                errorSummary:
                  description: What is wrong, one line for each failing condition.
                  type: string
                externalHosts:
                  description: Free addresses of pools that answered a probe. A Service gets one only if no other address of its pool is free.
                  type: array
                  items:
                    description: One address.
                    type: object
                    properties:
                      address:
                        description: The IP address.
                        type: string
                      mac:
                        description: The MAC address that answers for it.
                        type: string
                      node:
                        description: The Node that has this MAC address, if one is known.
                        type: string
                interfaceAddresses:
                  description: Addresses on the interfaces of the node that its Node does not list, such as a virtual IP of the API
                    server. A Service gets one only if no other address of its pool is free.
                  type: array
                  items:
                    description: One address.
                    type: object
                    properties:
                      address:
                        description: The IP address.
                        type: string
                      interface:
                        description: The name of the interface that has it.
                        type: string
                networks:
                  description: Networks of the node, if its speaker is the first by name in them. No Service gets the first or the
                    last address of such a network, or an address that is listed here, unless it asks for it.
                  type: array
                  items:
                    description: One network.
                    type: object
                    properties:
                      gateways:
                        description: The default gateways of the node in this network.
                        type: array
                        items:
                          type: string
                      nameServers:
                        description: The name servers of the node in this network.
                        type: array
                        items:
                          type: string
                      nodeAddresses:
                        description: The address of the node in this network.
                        type: array
                        items:
                          type: string
                      prefix:
                        description: The network, such as 192.168.1.0/24.
                        type: string
                openConnections:
                  description: The number of open TCP connections to Service addresses that entered the cluster at this node, and
                    break if it goes down. Set only while the node is drained and forwards connections, and updated every 5 seconds.
                  type: integer
                  format: int64
                  minimum: 0
                probedNetworks:
                  description: Networks in which this speaker probes the first free addresses of each new Layer 2 pool. The controller
                    waits for the result, for less than a second.
                  type: array
                  items:
                    type: string
                probedPools:
                  description: The latest pools whose first free addresses this speaker has probed, each with a hash of its ranges.
                  type: array
                  items:
                    type: string
                result:
                  description: Valid, Invalid, or Unknown before the first look at the configuration.
                  type: string
                  enum:
                    - Valid
                    - Invalid
                    - Unknown
      served: true
      storage: true
      subresources:
        status: {}
