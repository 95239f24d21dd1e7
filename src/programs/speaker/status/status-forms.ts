// SPDX-License-Identifier: Apache-2.0
/**
 * Describes the kinds of objects through which a node reports how it announces a Service (see metallb-crds). There is
 * one ServiceL2Status per Service, written by the announcing node, and one ServiceBGPStatus per Service and announcing
 * node. The latter names the peers that should receive the Service's routes, whether or not their sessions are up.
 * Unlike MetalLB's, it omits the peers of another Service with the same prefix.
 */
import { type Resource, SERVICE_BGP_STATUSES, SERVICE_L2_STATUSES } from '../../../kube/resource.ts'
import { type Fields, listAt, textAt } from '../../../lib/unchecked.ts'
import type { BgpPlan } from '../../../plan/bgp.ts'

/** Describes how ServiceL2Status or ServiceBGPStatus objects are named, serialized and compared. */
export type StatusForm<Answer> = Readonly<{
  resource: Resource
  generateName: string
  /** Whether there is only one object per Service, so that the writing node deletes those of other nodes. */
  isOnlyOne: boolean
  /** Returns the status fields other than the node and the Service. */
  fields(answer: Answer): Fields
  /**
   * Parses the status fields. An invalid name is read as '', which matches no real name, so the status is rewritten.
   */
  read(fields: Fields): Answer
  same(a: Answer, b: Answer): boolean
}>

/** Deduplicates consecutive equal values to save memory, because most Services have the same status content. */
export class Usual<Answer> {
  readonly #form: Pick<StatusForm<Answer>, 'same'>
  #last: Answer | undefined

  constructor(form: Pick<StatusForm<Answer>, 'same'>) {
    this.#form = form
  }

  /** Returns the previous value if `content` equals it, and otherwise `content` itself. */
  share(answer: Answer): Answer {
    if (this.#last === undefined || !this.#form.same(this.#last, answer)) this.#last = answer
    return this.#last
  }
}

/** The content of a ServiceL2Status; `interfaces` is null for all interfaces. */
export type L2Answer = Readonly<{ interfaces: readonly string[] | null }>

export const L2_STATUS: StatusForm<L2Answer> = {
  resource: SERVICE_L2_STATUSES,
  generateName: 'l2-',
  isOnlyOne: true,
  fields: ({ interfaces }) => ({ interfaces: interfaces?.map((name) => ({ name })) ?? null }),
  read: ({ interfaces }) => ({
    interfaces: Array.isArray(interfaces) ? interfaces.map((one) => textAt(one, 'name')) : null,
  }),
  same: ({ interfaces: a }, { interfaces: b }) =>
    a === null || b === null ? a === b : new Set(a).symmetricDifference(new Set(b)).size === 0,
}

/** The content of a ServiceBGPStatus: the sorted names of the BGPPeers. */
export type BgpAnswer = Readonly<{ peers: readonly string[] }>

export const BGP_STATUS: StatusForm<BgpAnswer> = {
  resource: SERVICE_BGP_STATUSES,
  generateName: 'bgp-',
  isOnlyOne: false,
  fields: ({ peers }) => ({ peers }),
  read: (fields) => ({ peers: listAt(fields, 'peers').map((peer) => (typeof peer === 'string' ? peer : '')) }),
  same: ({ peers: a }, { peers: b }) => a.length === b.length && a.every((peer, at) => peer === b[at]),
}

/**
 * Builds the ServiceBGPStatus content for a BGP plan. Returns null if the plan sends no routes and there must be no
 * object.
 */
export function bgpAnswerOf(plan: BgpPlan | null): BgpAnswer | null {
  if (!plan?.announce) return null
  const peers = new Set(plan.routes.map(({ peer }) => peer))
  return peers.size === 0 ? null : { peers: [...peers].toSorted() }
}
