// SPDX-License-Identifier: Apache-2.0
/** Lint rules for advertisements that match no pool or peer, and for BGPPeers that no advertisement uses. */

import type { Problem } from '../lib/config-problem.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import type { BgpAdvertisement } from '../model/advertisement/advertisement.ts'
import { formatList, formatNamedList } from '../model/message-format.ts'
import { haveCommonNode } from '../model/node/node-overlap.ts'
import type { Peer } from '../model/peer/peer.ts'
import type { BGPAdvertisementSpec, L2AdvertisementSpec } from '../model/resources.generated.ts'
import { lintIneffectiveRestrictions } from './ineffective-restrictions.ts'
import { buildLintWarning, type LintContext, listMetallbObjects } from './lint-context.ts'

type PoolSelection = Pick<L2AdvertisementSpec, 'ipAddressPools' | 'ipAddressPoolSelectors'>

/**
 * Yields warnings about advertisements without a pool, ordered by kind and name. Warnings about BGP peers and about
 * ineffective restrictions follow.
 */
export function* lintAdvertisements(context: LintContext): Generator<Problem> {
  const { l2, bgp } = context.draft
  for (const [kind, attachments] of [['L2Advertisement', l2] as const, ['BGPAdvertisement', bgp] as const]) {
    const withoutPools = attachments.filter(({ pools }) => pools.length === 0)
    const idle = new Set(withoutPools.map(({ advertisement }) => advertisement.name))
    for (const object of listMetallbObjects(context, kind)) {
      if (idle.has(object.metadata.name)) yield* warnNoPool(object, context)
    }
  }

  yield* lintPeers(context)
  yield* lintIneffectiveRestrictions(context)
}

/**
 * Yields a warning that says why an advertisement matches no pool. The caller has checked that it matches none. Unknown
 * pool names get no warning here, because they were reported when the configuration was loaded.
 */
function* warnNoPool(object: KubeObject, { draft, invalidKinds }: LintContext): Generator<Problem> {
  if (invalidKinds.has('IPAddressPool')) return

  const { ipAddressPools = [], ipAddressPoolSelectors = [] } = (object.spec ?? {}) as PoolSelection
  const selectsAllPools = ipAddressPools.length === 0 && ipAddressPoolSelectors.length === 0

  const code = 'advertisesNoPool'
  if (ipAddressPoolSelectors.length > 0) {
    const pools = draft.model.pools.map(({ name }) => name)
    const hint =
      pools.length === 0
        ? 'Create a pool with these labels.'
        : `Correct the selectors, or add the labels to one of the existing pools: ${formatList(pools)}.`
    const message = `No IPAddressPool has these labels, so nothing is advertised. ${hint}`
    yield buildLintWarning(object, { field: 'spec.ipAddressPoolSelectors', code, message })
  } else if (selectsAllPools) {
    const message = 'There is no IPAddressPool, so this advertisement announces nothing. Create a pool.'
    yield buildLintWarning(object, { field: 'metadata.name', code, message })
  }
}

/** Yields warnings for the BGPAdvertisements that reach no peer, and for the BGPPeers that no advertisement reaches. */
function* lintPeers(context: LintContext): Generator<Problem> {
  if (context.invalidKinds.has('BGPPeer')) return

  const { draft } = context
  const advertisements = new Map(draft.bgp.map(({ advertisement }) => [advertisement.name, advertisement]))
  const used = new Set<Peer>()
  for (const object of listMetallbObjects(context, 'BGPAdvertisement')) {
    const advertisement = advertisements.get(object.metadata.name)
    if (!advertisement) continue
    const reached = findReachedPeers(advertisement, context)
    for (const peer of reached) used.add(peer)
    if (reached.length === 0 && !selectsNoNode(advertisement, context)) yield* warnNoPeer(object, context)
  }

  if (context.invalidKinds.has('BGPAdvertisement')) return
  const idle = draft.model.peers.filter((peer) => !used.has(peer) && !selectsNoNode(peer, context))
  const unused = new Set(idle.map(({ name }) => name))
  for (const object of listMetallbObjects(context, 'BGPPeer')) {
    const { name } = object.metadata
    if (!unused.has(name)) continue

    const message = `No BGPAdvertisement selects BGPPeer ${name}, so that peer receives no routes. Add the peer to spec.peers of a BGPAdvertisement.`
    yield buildLintWarning(object, { field: 'metadata.name', code: 'unusedPeer', message })
  }
}

/**
 * Reports whether a peer or advertisement selects no Node. The selector rules in node-selectors.ts warn about that
 * case.
 */
function selectsNoNode({ nodes }: Peer | BgpAdvertisement, { draft: { model } }: LintContext): boolean {
  return model.nodes.size > 0 && nodes.size === 0
}

function findReachedPeers(advertisement: BgpAdvertisement, { draft: { model } }: LintContext): readonly Peer[] {
  const { peers } = advertisement
  const named = model.peers.filter(({ name }) => peers.size === 0 || peers.has(name))
  return named.filter((peer) => haveCommonNode(peer, advertisement, model.nodes))
}

/**
 * Yields a warning that says why a BGPAdvertisement reaches no peer: either no BGPPeer exists, or its peers are all on
 * other nodes. The caller has checked that it reaches none. Unknown names and invalid peers were already reported.
 */
function* warnNoPeer(object: KubeObject, context: LintContext): Generator<Problem> {
  const { peers = [] } = (object.spec ?? {}) as BGPAdvertisementSpec
  const existing = listMetallbObjects(context, 'BGPPeer').map(({ metadata }) => metadata.name)
  const targetsAllPeers = peers.length === 0
  const targeted = targetsAllPeers ? existing : existing.filter((name) => peers.includes(name))

  // A peer that is invalid or selects no Node has a problem of its own, which explains the missing routes.
  const usable = context.draft.model.peers.filter(
    (peer) => targeted.includes(peer.name) && !selectsNoNode(peer, context),
  )
  const areAllTargetsUsable = usable.length === targeted.length

  const code = 'reachesNoPeer'
  if (targetsAllPeers && existing.length === 0) {
    const message = 'There is no BGPPeer, so no router receives these routes. Create a BGPPeer.'
    yield buildLintWarning(object, { field: 'metadata.name', code, message })
  } else if (targeted.length > 0 && areAllTargetsUsable) {
    const field = targetsAllPeers ? 'metadata.name' : 'spec.peers'
    const message = `This advertisement selects no node that has a session with ${formatNamedList('BGPPeer', targeted)}. No router receives the routes of this advertisement. Change the nodeSelectors so that the advertisement and a peer share a node.`
    yield buildLintWarning(object, { field, code, message })
  }
}
