// SPDX-License-Identifier: Apache-2.0
/** Lint rules for advertisements that match no pool or peer, and for BGPPeers that no advertisement uses. */
import type { KubeObject } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import type { BgpAdvertisement } from '../../model/advertisement.ts'
import { shareNode } from '../../model/node.ts'
import type { Peer } from '../../model/peer.ts'
import type { BGPAdvertisementSpec, L2AdvertisementSpec } from '../../model/resources.generated.ts'
import { list } from '../../model/wording.ts'
import { metallbObjects, type Subject, warning } from './subject.ts'

type PoolChoice = Pick<L2AdvertisementSpec, 'ipAddressPools' | 'ipAddressPoolSelectors'>

/**
 * Yields warnings about advertisements without a pool, ordered by kind and name, followed by warnings about BGP peers.
 */
export function* advertisementWarnings(subject: Subject): Generator<Problem> {
  const { l2, bgp } = subject.draft
  for (const [kind, attachments] of [['L2Advertisement', l2] as const, ['BGPAdvertisement', bgp] as const]) {
    const idle = new Set(attachments.filter(({ pools }) => pools.length === 0).map((at) => at.advertisement.name))
    for (const object of metallbObjects(subject, kind)) {
      if (idle.has(object.metadata.name)) yield* withoutPool(object, subject)
    }
  }
  yield* peerWarnings(subject)
}

/**
 * Yields a warning for an advertisement that matches no pool. Unknown pool names are skipped because they were reported
 * when the configuration was loaded.
 */
function* withoutPool(object: KubeObject, { draft, unusable }: Subject): Generator<Problem> {
  if (unusable.has('IPAddressPool')) return
  const { ipAddressPools = [], ipAddressPoolSelectors = [] } = (object.spec ?? {}) as PoolChoice
  const code = 'advertisesNoPool'
  if (ipAddressPoolSelectors.length > 0) {
    const pools = draft.model.pools.map(({ name }) => name)
    const there = pools.length === 0 ? 'there is none' : `the IPAddressPools there are: ${list(pools)}`
    const message = `these labels are on no IPAddressPool, so nothing is advertised; ${there}`
    yield warning(object, { field: 'spec.ipAddressPoolSelectors', code, message })
  } else if (ipAddressPools.length === 0) {
    const message = 'this is for all pools, but there is no IPAddressPool; create one'
    yield warning(object, { field: 'metadata.name', code, message })
  }
}

function* peerWarnings(subject: Subject): Generator<Problem> {
  if (subject.unusable.has('BGPPeer')) return
  const { draft } = subject
  const advertisements = new Map(draft.bgp.map(({ advertisement }) => [advertisement.name, advertisement]))
  const used = new Set<Peer>()
  for (const object of metallbObjects(subject, 'BGPAdvertisement')) {
    const advertisement = advertisements.get(object.metadata.name)
    if (!advertisement) continue
    const reached = peersOf(advertisement, subject)
    for (const peer of reached) used.add(peer)
    if (reached.length === 0 && !isNowhere(advertisement, subject)) yield* withoutPeer(object, subject)
  }
  if (subject.unusable.has('BGPAdvertisement')) return
  const idle = draft.model.peers.filter((peer) => !used.has(peer) && !isNowhere(peer, subject))
  const unused = new Set(idle.map(({ name }) => name))
  for (const object of metallbObjects(subject, 'BGPPeer')) {
    const { name } = object.metadata
    if (!unused.has(name)) continue
    const message = `no BGPAdvertisement goes to BGPPeer ${name}, so it hears no route; name it in spec.peers of one`
    yield warning(object, { field: 'metadata.name', code: 'unusedPeer', message })
  }
}

/** Reports whether a peer or advertisement selects no Node. The selector rules in selectors.ts warn about that case. */
function isNowhere({ nodes }: Peer | BgpAdvertisement, { draft: { model } }: Subject): boolean {
  return model.nodes.size > 0 && nodes.size === 0
}

function peersOf({ peers, nodes }: BgpAdvertisement, { draft: { model } }: Subject): readonly Peer[] {
  const named = model.peers.filter(({ name }) => peers.size === 0 || peers.has(name))
  return named.filter((peer) => shareNode(peer.nodes, nodes, model.nodes))
}

/**
 * Yields a warning for a BGPAdvertisement whose peers are all on other nodes, or if no BGPPeer exists. Unknown names
 * and invalid peers were already reported.
 */
function* withoutPeer(object: KubeObject, subject: Subject): Generator<Problem> {
  const { peers = [] } = (object.spec ?? {}) as BGPAdvertisementSpec
  const there = metallbObjects(subject, 'BGPPeer').map(({ metadata }) => metadata.name)
  const meant = peers.length === 0 ? there : there.filter((name) => peers.includes(name))
  const readable = subject.draft.model.peers.filter((peer) => meant.includes(peer.name) && !isNowhere(peer, subject))
  const code = 'reachesNoPeer'
  if (peers.length === 0 && there.length === 0) {
    const message = 'this goes to all peers, but there is no BGPPeer; create one'
    yield warning(object, { field: 'metadata.name', code, message })
  } else if (meant.length > 0 && readable.length === meant.length) {
    const field = peers.length === 0 ? 'metadata.name' : 'spec.peers'
    const message = `no node that this selects has a session with BGPPeer ${list(meant)}; make their nodeSelectors meet`
    yield warning(object, { field, code, message })
  }
}
