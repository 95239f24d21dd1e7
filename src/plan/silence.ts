// SPDX-License-Identifier: Apache-2.0
/**
 * Why a node does not announce a Service. The reasons are MetalLB's, which log searches and dashboards already use, and
 * `noPeer` and `announceFailed`. The latter is also the name of MetalLB's event for it. The speaker's log, `simulate` and `explain` all use this list.
 */

export const SILENCE_REASONS = [
  // Both protocols.
  'serviceDeleted',
  'notLoadBalancer',
  'noIPAllocated',
  'invalidIP',
  'ipNotAllowed',
  'notOwner',
  'noMatchingAdvertisement',
  // Layer 2.
  'sharedByClusters',
  'sharedIPWithServiceSelector',
  'announceFailed',
  // BGP.
  'clusterWithdrawn',
  'conflictingAdvertisements',
  'nodeNetworkUnavailable',
  'nodeLabeledExcludeBalancers',
  'nodeLeaving',
  'healthCheckFailing',
  'noLocalEndpoints',
  'noEndpoints',
  'noPeer',
  // Both protocols.
  'objectTooLarge',
] as const

export type SilenceReason = (typeof SILENCE_REASONS)[number]

/** The result of a plan that announces nothing. `message` is one sentence for people: what prevents it, and where. */
export type Silence = Readonly<{ announce: false; reason: SilenceReason; message: string }>

export function silence(reason: SilenceReason, message: string): Silence {
  return { announce: false, reason, message }
}
