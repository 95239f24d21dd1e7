# SPDX-License-Identifier: Apache-2.0
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: l2advertisements.metallb.io
spec:
  group: metallb.io
  names:
    kind: L2Advertisement
    listKind: L2AdvertisementList
    plural: l2advertisements
    singular: l2advertisement
  scope: Namespaced
  versions:
    - additionalPrinterColumns:
        - jsonPath: .spec.ipAddressPools
          name: IPAddressPools
          type: string
        - jsonPath: .spec.ipAddressPoolSelectors
          name: IPAddressPool Selectors
          type: string
        - jsonPath: .spec.interfaces
          name: Interfaces
          type: string
        - jsonPath: .spec.nodeSelectors
          name: Node Selectors
          priority: 10
          type: string
      name: v1beta1
      schema:
        openAPIV3Schema:
          description: An L2Advertisement makes addresses reachable on the local network. For each address, one node replies to ARP
            requests (IPv4) or neighbor solicitations (IPv6).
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
              description: Which addresses are announced, by which nodes, and for which Services.
              type: object
              properties:
                interfaces:
                  description: 'Names of the network interfaces on which nodes announce. Default: those in the network of the
                    address, or all if a node has none there.'
                  type: array
                  items:
                    type: string
                ipAddressPoolSelectors:
                  description: 'Labels of further IPAddressPools to which this advertisement applies. Default: none.'
                  type: array
                  items:
                    description: Matches IPAddressPools by their labels. An empty selector matches all of them.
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
                ipAddressPools:
                  description: 'Names of the IPAddressPools to which this advertisement applies. Names without a pool are ignored.
                    Default: all pools, unless ipAddressPoolSelectors is set.'
                  type: array
                  items:
                    type: string
                nodeSelectors:
                  description: 'Labels of the nodes that may announce. One matching selector is enough. Default: all nodes.'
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
                preferredNodeSelectors:
                  description: 'Weights that decide which of these nodes is elected. Each node gets the sum of the weights of all entries
                    that match it, and the node with the highest sum announces. Default: no preference.'
                  type: array
                  items:
                    description: A preference for some nodes.
                    type: object
                    properties:
                      preference:
                        description: Labels of the nodes to which the weight applies.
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
                      weight:
                        description: Weight of a node with these labels, from 1 to 100.
                        type: integer
                        format: int32
                        minimum: 1
                        maximum: 100
                    required:
                      - preference
                      - weight
                serviceSelectors:
                  description: 'Labels of the Services to which this advertisement applies. One matching selector is enough. Services that
                    share an address should be selected by the same advertisements. Default: all Services.'
                  type: array
                  items:
                    description: Matches Services by their labels. An empty selector matches all of them.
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
            status:
              description: Not used.
              type: object
      served: true
      storage: true
      subresources:
        status: {}
