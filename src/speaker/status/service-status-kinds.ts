// SPDX-License-Identifier: Apache-2.0
/**
 * Describes the kinds of objects through which a node reports how it announces a Service (see metallb-crds). There is
 * one ServiceL2Status per Service, written by the announcing node, and one ServiceBGPStatus per Service and announcing
 * node. The latter names the peers that should receive the Service's routes, whether or not their sessions are up.
 * Unlike MetalLB's, it omits the peers of another Service with the same prefix.
 */

import * as v from 'valibot'
import { type ApiResource, SERVICE_BGP_STATUSES, SERVICE_L2_STATUSES } from '../../kube/api-resources.ts'
import type { AnyObject } from '../../lib/kube-json.ts'
import type { UnstructuredObject } from '../../lib/unstructured.ts'
import type { ServiceBGPStatusStatus, ServiceL2StatusStatus } from '../../model/resources.generated.ts'
import { type EntriesOf, lenientObject, listOf, RawText } from '../../model/schema.ts'
import type { BgpPlan } from '../../plan/bgp.ts'

/** Describes how ServiceL2Status or ServiceBGPStatus objects are named, serialized and compared. */
export type ServiceStatusKind<Content> = Readonly<{
  resource: ApiResource<AnyObject>
  generateName: string
  /** Whether there is only one object per Service, so that the writing node deletes those of other nodes. */
  isOnePerService: boolean
  /** Returns the status fields other than the node and the Service. */
  fields(content: Content): UnstructuredObject
  /**
   * Parses the status fields. An invalid name is read as '', which matches no real name, so the status is rewritten.
   */
  read(fields: UnstructuredObject): Content
  same(a: Content, b: Content): boolean
}>

/** Deduplicates consecutive equal values to save memory, because most Services have the same status content. */
export class LastValueInterner<Content> {
  readonly #equality: Pick<ServiceStatusKind<Content>, 'same'>
  #last: Content | undefined

  constructor(equality: Pick<ServiceStatusKind<Content>, 'same'>) {
    this.#equality = equality
  }

  /** Returns the previous value if `content` equals it, and otherwise `content` itself. */
  intern(content: Content): Content {
    if (this.#last === undefined || !this.#equality.same(this.#last, content)) this.#last = content
    return this.#last
  }
}

/** The content of a ServiceL2Status; `interfaces` is null for all interfaces. */
export type L2StatusContent = Readonly<{ interfaces: readonly string[] | null }>

const Interfaces = listOf(lenientObject({ name: RawText }))

export const L2_STATUS_KIND: ServiceStatusKind<L2StatusContent> = {
  resource: SERVICE_L2_STATUSES,
  generateName: 'l2-',
  isOnePerService: true,
  fields: ({ interfaces }) => ({ interfaces: interfaces?.map((name) => ({ name })) ?? null }),
  read: ({ interfaces }: EntriesOf<ServiceL2StatusStatus>) => ({
    interfaces: Array.isArray(interfaces) ? v.parse(Interfaces, interfaces).map(({ name }) => name) : null,
  }),
  same: ({ interfaces: a }, { interfaces: b }) => {
    if (a === null || b === null) return a === b
    return new Set(a).symmetricDifference(new Set(b)).size === 0
  },
}

/** The content of a ServiceBGPStatus: the sorted names of the BGPPeers. */
export type BgpStatusContent = Readonly<{ peers: readonly string[] }>

const PeerNames = listOf(RawText)

export const BGP_STATUS_KIND: ServiceStatusKind<BgpStatusContent> = {
  resource: SERVICE_BGP_STATUSES,
  generateName: 'bgp-',
  isOnePerService: false,
  fields: ({ peers }) => ({ peers }),
  read: ({ peers }: EntriesOf<ServiceBGPStatusStatus>) => ({ peers: v.parse(PeerNames, peers) }),
  same: ({ peers: a }, { peers: b }) => a.length === b.length && a.every((peer, index) => peer === b[index]),
}

/**
 * Builds the ServiceBGPStatus content for a BGP plan. Returns null if the plan sends no routes and there must be no
 * object.
 */
export function buildBgpStatusContent(plan: BgpPlan | null): BgpStatusContent | null {
  if (!plan?.announce) return null
  const peers = new Set(plan.routes.map(({ peer }) => peer))
  return peers.size === 0 ? null : { peers: [...peers].toSorted() }
}
