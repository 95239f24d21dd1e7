# SPDX-License-Identifier: Apache-2.0
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: addressreservations.ipam.metallb.io
spec:
  group: ipam.metallb.io
  names:
    kind: AddressReservation
    listKind: AddressReservationList
    plural: addressreservations
    singular: addressreservation
  scope: Namespaced
  versions:
    - additionalPrinterColumns:
        - jsonPath: .status.addresses
          name: Addresses
          type: string
        - jsonPath: .status.state
          name: State
          type: string
        - jsonPath: .status.service
          name: Service
          type: string
        - jsonPath: .status.since
          name: Since
          type: date
        - jsonPath: .status.message
          name: Message
          type: string
      name: v1alpha1
      schema:
        openAPIV3Schema:
          description: An AddressReservation holds an address for certain Services. A Service binds it with the annotation
            ipam.metallb.io/reservation. Those named service.NAMESPACE.NAME are retention records, in which the controller stores the previous owner of an address.
          type: object
          properties:
            apiVersion:
              description: Group and version of this object, ipam.metallb.io/v1alpha1.
              type: string
            kind:
              description: Kind of this object.
              type: string
            metadata:
              type: object
            spec:
              description: Which address is reserved, and for whom.
              type: object
              properties:
                addresses:
                  description: 'One address, or one of each family. Default: the next free ones of the pool.'
                  type: array
                  items:
                    type: string
                moveId:
                  description: 'Identifies one request to move the address. A new value runs a completed move again. Default: none.'
                  type: string
                namespaces:
                  description: 'The namespaces whose Services may use the address. Default: none.'
                  type: array
                  items:
                    type: string
                pool:
                  description: 'Name of an IPAddressPool. Default: the pool that has the addresses.'
                  type: string
                service:
                  description: 'The Service that gets the address without an annotation, as NAMESPACE/NAME. Default: none.'
                  type: string
                takeFrom:
                  description: 'The Service from which the address is moved to spec.service, as NAMESPACE/NAME. Default: none.'
                  type: string
            status:
              description: The current owner of the address. Written by the controller.
              type: object
              properties:
                addresses:
                  description: The addresses.
                  type: array
                  items:
                    type: string
                backends:
                  description: What a Service must match to share the address, as `SELECTOR[;different][;implicit][;namespaces=A,B]`.
                    The selector is empty unless externalTrafficPolicy is Local. The options come from
                    allow-different-backends and from --compatibility.
                  type: string
                boundServices:
                  description: The Services that got the address through this reservation. If one of them has another address
                    later, it keeps that one.
                  type: array
                  items:
                    type: string
                retainSeconds:
                  description: How long the address is retained for a deleted Service.
                  type: integer
                  format: int64
                message:
                  description: Why the reservation is rejected, or until when the address is retained.
                  type: string
                movedFrom:
                  description: The spec.takeFrom of the last completed move. A completed move never runs again.
                  type: string
                movedTo:
                  description: The spec.service of the last completed move.
                  type: string
                observedMoveId:
                  description: The spec.moveId that this status describes. If the two differ, the status is about an earlier request.
                  type: string
                ports:
                  description: The ports of a Service that shared the address.
                  type: array
                  items:
                    type: string
                reason:
                  description: Why the state is Rejected. One of Unusable (no Service can get the address), ServiceNotHandled
                    (spec.service is not a LoadBalancer Service of this controller), AllocationFailed (it cannot use the address) and
                    NotAllocated (it could use the address, but does not have it).
                  type: string
                service:
                  description: The Service that has or had the address, as NAMESPACE/NAME.
                  type: string
                sharingKey:
                  description: The key under which the Service shared the address.
                  type: string
                since:
                  description: When the Service got or lost the address.
                  type: string
                state:
                  description: InUse, Reserved, Rejected, Retained, or Remembered (free for others).
                  type: string
      served: true
      storage: true
