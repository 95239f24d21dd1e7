// SPDX-License-Identifier: Apache-2.0
/** The peers and nodes against which BGPAdvertisements are validated. */
import type { Family } from '../lib/ip.ts'
import { type Range, widestIn } from '../lib/prefix.ts'
import type { AttachedAdvertisement, BgpAdvertisement } from './advertisement.ts'
import { type Node, shareNode } from './node.ts'
import { isInternal, type Peer } from './peer.ts'
import type { Pool } from './pool.ts'
import type { Report, Reporter } from './report.ts'
import { list, quote } from './wording.ts'

type Context = Readonly<{
  peers: readonly Peer[]
  nodes: ReadonlyMap<string, Node>
  report: Report
}>

/**
 * Reports BGPAdvertisements whose asPrepend, localPref or IPv6 pools are incompatible with the peers that they apply
 * to.
 */
export function reportRouteConflicts(
  attachments: readonly AttachedAdvertisement<BgpAdvertisement>[],
  context: Context,
): void {
  for (const { advertisement, pools } of attachments) {
    const reporter = context.report.about('BGPAdvertisement', advertisement.name)
    const named = context.peers.filter(({ name }) => advertisement.peers.size === 0 || advertisement.peers.has(name))
    const reached = named.filter((peer) => shareNode(peer.nodes, advertisement.nodes, context.nodes))
    checkPrepend(advertisement, reached, reporter)
    checkLocalPref(advertisement, reached, reporter)
    // Like MetalLB, this check ignores whether the peer and the advertisement share a node.
    checkEcho(
      pools,
      named.filter(({ bfd }) => bfd?.echoMode),
      reporter,
    )
  }
}

/** Reports prepending a peer's ASN, because a router drops routes with its own AS in the path (RFC 4271 §9.1.2). */
function checkPrepend({ asPrepend }: BgpAdvertisement, peers: readonly Peer[], reporter: Reporter): void {
  const asn = asPrepend?.asn
  const refusing = peers.filter((peer) => !isInternal(peer) && peer.remoteAs === asn)
  if (!asn || refusing.length === 0) return
  const names = list(refusing.map(({ name }) => name))
  const message =
    `asPrepend.asn ${asn} is the AS at the other end (BGPPeer ${names}), where the routes would be dropped as loops; ` +
    'prepend our own AS or leave that peer out'
  reporter.error('prependsPeerAsn', 'spec.asPrepend.asn', message)
}

/**
 * Warns about a localPref on an advertisement without iBGP peers, because LOCAL_PREF is not sent to external peers (RFC
 * 4271 §5.1.5).
 */
function checkLocalPref({ localPref }: BgpAdvertisement, peers: readonly Peer[], reporter: Reporter): void {
  if (localPref === null || peers.length === 0 || peers.some(isInternal)) return
  const names = list(peers.map(({ name }) => name))
  const message =
    `localPref ${localPref} reaches nobody: it is sent to internal peers only, and none of these is (BGPPeer ${names}); ` +
    'use med, asPrepend or a community'
  reporter.warning('localPrefOnEbgp', 'spec.localPref', message)
}

function checkEcho(pools: readonly Pool[], peers: readonly Peer[], reporter: Reporter): void {
  const pool = pools.find(({ blocks }) => blocks.some(({ range }) => range.family === 'ipv6'))
  if (!pool || peers.length === 0) return
  const names = list(peers.map(({ name, bfdProfile }) => `${name} (BFDProfile ${bfdProfile})`))
  const message =
    `pool ${pool.name} has IPv6 addresses, but BFD echo mode is for IPv4 only and is on for BGPPeer ${names}; ` +
    'turn echoMode off or leave that peer out'
  reporter.error('echoWithIpv6', 'spec.peers', message)
}

const KEYS = { ipv4: 'aggregationLength', ipv6: 'aggregationLengthV6' } as const

/** Maximum number of pools reported for one aggregation length. A thousand pools may be too narrow for it. */
const MOST_NAMED = 4

/**
 * Reports BGPAdvertisements whose aggregate prefixes extend beyond a pool and would attract traffic for other
 * addresses. For an address range, it is sufficient that one of its prefixes is as wide as the aggregate, as in
 * MetalLB.
 */
export function reportAggregation(
  attachments: readonly AttachedAdvertisement<BgpAdvertisement>[],
  report: Report,
): void {
  for (const { advertisement, pools } of attachments) {
    const reporter = report.about('BGPAdvertisement', advertisement.name)
    for (const family of ['ipv4', 'ipv6'] as const) {
      const flaws = pools.flatMap(
        (pool) => flawOf(advertisement[KEYS[family]], family, ownPart(pool, pools, advertisement[KEYS[family]])) ?? [],
      )
      for (const flaw of flaws.slice(0, MOST_NAMED))
        reporter.error('aggregationExceedsPool', `spec.${KEYS[family]}`, flaw)
    }
  }
}

/**
 * Returns the pool without the blocks that lie inside a sufficiently wide block of a pool that it overlaps through
 * metallb.io/replaces. A part that is split off a /24 may stay in the route for that /24.
 */
function ownPart(pool: Pool, pools: readonly Pool[], length: number): Pool {
  const { partners, blocks } = pool
  if (!partners) return pool
  const theirs = pools.flatMap((other) => (partners.includes(other.name) ? other.blocks : []))
  const wide = theirs.map(({ range }) => range).filter((range) => widestIn(range) <= length)
  const isCovered = ({ family, first, last }: Range) =>
    wide.some((range) => range.family === family && range.first <= first && last <= range.last)
  return { ...pool, blocks: blocks.filter(({ range }) => !isCovered(range)) }
}

/**
 * Returns an error message, citing the pool's narrowest entry, if prefixes of `length` bits would extend beyond the
 * pool. Returns null otherwise.
 */
function flawOf(length: number, family: Family, pool: Pool): string | null {
  const narrowest = pool.blocks
    .filter(({ range }) => range.family === family)
    .map(({ text, range }) => ({ text, bits: widestIn(range) }))
    .reduce<{ text: string; bits: number } | null>((worst, at) => (worst && worst.bits >= at.bits ? worst : at), null)
  if (!narrowest || length >= narrowest.bits) return null
  const { text, bits } = narrowest
  return (
    `${KEYS[family]} ${length} announces more than pool ${pool.name} has: ${quote(text)} has nothing wider than /${bits}; ` +
    `use ${bits} or more, or put the whole /${length} into the pool`
  )
}
