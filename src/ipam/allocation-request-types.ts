// SPDX-License-Identifier: Apache-2.0
/** Defines the types of the IP allocation request that is parsed from a Service. */

import type { Reservation } from '../model/pool/reservation.ts'
import type { Service } from '../model/service/service.ts'
import type { Ip } from '../net/ip.ts'
import type { AllocationError } from './allocation-error.ts'
import type { CandidateAllocation } from './allocation-table.ts'
import type { FamilySet } from './ip-family.ts'
import type { SharingParams } from './ip-sharing.ts'

/**
 * The requested addresses in order, or the error that makes the request invalid. An empty list requests any address.
 */
export type RequestedIps = Readonly<{ ok: true; ips: readonly Ip[] }> | Readonly<{ ok: false; error: AllocationError }>

/** The allocation request of a Service, parsed once from its spec and annotations. */
export type AllocationRequest = Readonly<{
  service: Service
  /** The pool named by the annotation metallb.io/address-pool; '' for any pool. */
  pool: string
  requested: RequestedIps
  /** The annotation of Cilium or kube-vip from which `requested` comes, if any. */
  foreignAnnotation?: string
  sharing: SharingParams
  /** The IP families of the cluster IPs, which the allocated addresses must match; null if they are invalid. */
  familySet: FamilySet | null
  /** The AddressReservation that supplies the requested addresses, if any. */
  reservation?: Reservation
  /** The candidate addresses that were selected for the Service earlier in the same reconcile pass. */
  chosen?: CandidateAllocation
}>
