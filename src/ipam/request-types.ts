// SPDX-License-Identifier: Apache-2.0
/** Defines the types of the IP allocation request that is parsed from a Service. */
import type { Ip } from '../lib/ip.ts'
import type { Reservation } from '../model/reservation.ts'
import type { Service } from '../model/service.ts'
import type { Stack } from './family.ts'
import type { Bid } from './ledger.ts'
import type { Refusal } from './refusal.ts'
import type { Terms } from './sharing.ts'

/**
 * The requested addresses in order, or the error that makes the request invalid. An empty list requests any address.
 */
export type Wanted = Readonly<{ ok: true; ips: readonly Ip[] }> | Readonly<{ ok: false; refusal: Refusal }>

/** The allocation request of a Service, parsed once from its spec and annotations. */
export type Request = Readonly<{
  service: Service
  /** The pool named by the annotation metallb.io/address-pool; '' for any pool. */
  pool: string
  wanted: Wanted
  terms: Terms
  /** The IP families of the cluster IPs, which the allocated addresses must match; null if they are invalid. */
  stack: Stack | null
  /** The AddressReservation that supplies the requested addresses, if any. */
  reservation?: Reservation
  /** The candidate addresses that were selected for the Service earlier in the same reconcile pass. */
  chosen?: Bid
}>
