# SPDX-License-Identifier: Apache-2.0
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: servicel2statuses.metallb.io
spec:
  group: metallb.io
  names:
    kind: ServiceL2Status
    listKind: ServiceL2StatusList
    plural: servicel2statuses
    singular: servicel2status
  scope: Namespaced
  versions:
    - additionalPrinterColumns:
        - jsonPath: .status.node
          name: Allocated Node
          type: string
        - jsonPath: .status.serviceName
          name: Service Name
          type: string
        - jsonPath: .status.serviceNamespace
          name: Service Namespace
          type: string
        - jsonPath: .status.interfaces
          name: Interfaces
          priority: 10
          type: string
      name: v1beta1
      schema:
        openAPIV3Schema:
          description: ServiceL2Status reports which node replies to ARP and NDP requests for a Service. Written by the
            speaker of that node; there is nothing to configure.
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
              description: The node and interfaces that announce the Service.
              type: object
              properties:
                interfaces:
                  description: Network interfaces on which the Service is announced. Absent if an advertisement names none.
                  type: array
                  items:
                    description: One network interface.
                    type: object
                    properties:
                      name:
                        description: Name of the interface on the node.
                        type: string
                lastMove:
                  description: The move with which the Service came to this node. Empty if no other node announced it before.
                  type: object
                  properties:
                    cause:
                      description: Why the Service moved, as a code such as speakerDied, drained or failback.
                      type: string
                    from:
                      description: Name of the node that announced the Service before.
                      type: string
                    gapMilliseconds:
                      description: How long no node announced the Service. Absent if that is not known.
                      type: integer
                    message:
                      description: The cause in words.
                      type: string
                    time:
                      description: When this node took the Service over.
                      type: string
                      format: date-time
                node:
                  description: Name of the announcing node.
                  type: string
                  x-kubernetes-validations:
                    - message: Value is immutable
                      rule: self == oldSelf
                serviceName:
                  description: Name of the Service.
                  type: string
                  x-kubernetes-validations:
                    - message: Value is immutable
                      rule: self == oldSelf
                serviceNamespace:
                  description: Namespace of the Service.
                  type: string
                  x-kubernetes-validations:
                    - message: Value is immutable
                      rule: self == oldSelf
      served: true
      storage: true
      subresources:
        status: {}
