// SPDX-License-Identifier: Apache-2.0

import { hash } from 'node:crypto'
import { mapInSteps } from '../../lib/steps.ts'
import type { Selector } from '../label-selector.ts'
import type { Pool } from '../pool/pool.ts'

/** An L2Advertisement whose pool and node selectors are resolved. */
export type L2Advertisement = Readonly<{
  name: string
  nodes: ReadonlySet<string>
  /** The nodeSelectors, if there are any and no Node is known (see node-overlap.ts). */
  unresolvedSelectors?: readonly Selector[]
  /** Interfaces on which to announce. An empty list means those in the network of the address. */
  interfaces: readonly string[]
  serviceSelectors: readonly Selector[]
  /**
   * Sum of the weights of the matching preferredNodeSelectors, by node name. Only nodes in `nodes` have a score, and a
   * missing entry means 0.
   */
  scores: ReadonlyMap<string, number>
}>

/** A BGPAdvertisement whose pool and node selectors are resolved. */
export type BgpAdvertisement = Readonly<{
  name: string
  nodes: ReadonlySet<string>
  /** The nodeSelectors, if there are any and no Node is known (see node-overlap.ts). */
  unresolvedSelectors?: readonly Selector[]
  /** Names of the BGPPeers to advertise to. An empty set means all peers. */
  peers: ReadonlySet<string>
  serviceSelectors: readonly Selector[]
  aggregationLength: number
  aggregationLengthV6: number
  localPref: number | null
  communities: readonly BgpCommunity[]
  /** AS path prepending. A null `asn` means the myASN of the session. */
  asPrepend: Readonly<{ count: number; asn: number | null }> | null
  med: number | null
}>

/**
 * A standard BGP community (RFC 1997: `a:b`, 16 bits each) or a large one (RFC 8092: `large:a:b:c`, 32 bits each).
 * `text` is the canonical form without `large:`.
 */
export type BgpCommunity =
  | Readonly<{ type: 'standard'; value: number; text: string }>
  | Readonly<{ type: 'large'; global: number; local1: number; local2: number; text: string }>

/** An L2Advertisement or BGPAdvertisement together with the IPAddressPools that it applies to. */
export type AdvertisementWithPools<A> = Readonly<{ advertisement: A; pools: readonly Pool[] }>

type ByPool<A> = ReadonlyMap<string, readonly A[]>

/** Groups BGPAdvertisements by pool name. An advertisement that selects a pool several times is listed once. */
export function groupBgpAdvertisementsByPool(
  attachments: readonly AdvertisementWithPools<BgpAdvertisement>[],
): Generator<void, ByPool<BgpAdvertisement>> {
  return groupByPool(attachments, ({ name }) => name)
}

/**
 * Groups L2Advertisements by pool name, deduplicating equivalent advertisements. Advertisements with preferred nodes
 * are never deduplicated, because their scores add up.
 */
export function* groupL2AdvertisementsByPool(
  attachments: readonly AdvertisementWithPools<L2Advertisement>[],
): Generator<void, ByPool<L2Advertisement>> {
  // Many advertisements share one large set of nodes, which a digest represents in their keys.
  const nodeSets = new Set(attachments.map(({ advertisement }) => advertisement.nodes))
  const digests = new Map(yield* mapInSteps(nodeSets, (nodes) => [nodes, hash('sha256', [...nodes].join())] as const))

  return yield* groupByPool(attachments, (advertisement) =>
    advertisement.scores.size > 0
      ? advertisement.name
      : getEquivalenceKey(advertisement, digests.get(advertisement.nodes)),
  )
}

/** Groups advertisements by pool name. Of a pool's advertisements that have the same key, only the first is kept. */
function* groupByPool<A>(
  attachments: readonly AdvertisementWithPools<A>[],
  getKey: (advertisement: A) => string,
): Generator<void, ByPool<A>> {
  const byPoolAndKey = new Map<string, Map<string, A>>()
  for (const { advertisement, pools } of attachments) {
    const key = getKey(advertisement)
    for (const pool of pools) {
      const byKey = byPoolAndKey.get(pool.name) ?? new Map<string, A>()
      if (!byKey.has(key)) byKey.set(key, advertisement)
      byPoolAndKey.set(pool.name, byKey)
    }
    yield
  }

  const byPool = new Map<string, readonly A[]>()
  for (const [poolName, byKey] of byPoolAndKey) byPool.set(poolName, [...byKey.values()])
  return byPool
}

/**
 * Returns a key that is equal for L2Advertisements with the same effect. The key is JSON, so it never collides with an
 * object name.
 */
function getEquivalenceKey(
  { unresolvedSelectors, interfaces, serviceSelectors }: L2Advertisement,
  nodesDigest = '',
): string {
  const nodesKey = unresolvedSelectors ?? nodesDigest
  const interfacesKey = [...new Set(interfaces)].toSorted()
  const servicesKey = serviceSelectors.map((selector) => JSON.stringify(selector)).toSorted()
  return JSON.stringify([nodesKey, interfacesKey, servicesKey])
}
