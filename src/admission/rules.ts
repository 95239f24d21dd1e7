// SPDX-License-Identifier: Apache-2.0
/** Defines which other kinds the admission webhook consults when it validates an object of a given kind. */
import {
  type ApiResource,
  BFD_PROFILES,
  BGP_ADVERTISEMENTS,
  BGP_PEERS,
  COMMUNITIES,
  IP_ADDRESS_POOLS,
  L2_ADVERTISEMENTS,
} from '../kube/api-resources.ts'

export type AdmissionRule = Readonly<{
  resource: ApiResource
  /** The other resources against which an object is validated. */
  related?: readonly ApiResource[]
  /**
   * Problem codes of conflicts that occur only if two objects select the same node. The webhook lists the Nodes before
   * it denies an object for such a conflict.
   */
  perNodeCodes?: readonly string[]
  /** Whether log messages refer to the object as a `bgp object`. */
  isBgp?: true
}>

/**
 * The admission webhook's validation rule for each kind.
 *
 * As in MetalLB, an object is validated against the objects that it references, not those that reference it. For
 * example, a pool may shrink although advertisements use it, and the controller and speakers then report the error.
 * BGPAdvertisements are also validated against BGPPeers because of `asPrepend`, which MetalLB does not have.
 */
export const ADMISSION_RULES: readonly AdmissionRule[] = [
  { resource: IP_ADDRESS_POOLS },
  { resource: L2_ADVERTISEMENTS, related: [IP_ADDRESS_POOLS] },
  {
    resource: BGP_ADVERTISEMENTS,
    related: [IP_ADDRESS_POOLS, BGP_PEERS],
    perNodeCodes: ['localPrefConflict', 'prependsPeerAsn'],
    isBgp: true,
  },
  { resource: BGP_PEERS, perNodeCodes: ['peersShareAddress', 'conflictingBfdProfiles'], isBgp: true },
  { resource: BFD_PROFILES, isBgp: true },
  { resource: COMMUNITIES, isBgp: true },
]
