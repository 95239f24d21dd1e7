// SPDX-License-Identifier: Apache-2.0
/** The BGP peers and nodes against which BGPAdvertisements are checked for incompatible settings. */
import { pluralize } from '../../lib/plural.ts'
import { ADDRESS_BITS, type IpFamily } from '../../net/ip.ts'
import { findWidestPrefixLength, type IpRange } from '../../net/prefix.ts'
import type { ProblemCollector, ProblemReporter } from '../config/problem-collector.ts'
import { formatNamedList, quoteUserString } from '../message-format.ts'
import type { Node } from '../node/node.ts'
import { haveCommonNode, selectConflictReporter } from '../node/node-overlap.ts'
import { isIbgpPeer, type Peer } from '../peer/peer.ts'
import type { Pool } from '../pool/pool.ts'
import type { AdvertisementWithPools, BgpAdvertisement } from './advertisement.ts'

type Context = Readonly<{
  peers: readonly Peer[]
  nodes: ReadonlyMap<string, Node>
  report: ProblemCollector
}>

/**
 * Reports BGPAdvertisements whose asPrepend, localPref or IPv6 pools are incompatible with the peers that they apply
 * to.
 */
export function* reportAdvertisementPeerConflicts(
  attachments: readonly AdvertisementWithPools<BgpAdvertisement>[],
  { peers, nodes, report }: Context,
): Generator<void> {
  const peersByName = new Map(peers.map((peer) => [peer.name, peer]))
  const hasEchoPeer = peers.some(({ bfd }) => bfd?.echoMode)

  for (const { advertisement, pools } of attachments) {
    const reporter = report.forName('BGPAdvertisement', advertisement.name)
    const namedPeers = [...advertisement.peers].toSorted().flatMap((name) => peersByName.get(name) ?? [])
    const selectedPeers = advertisement.peers.size === 0 ? peers : namedPeers

    if (advertisement.asPrepend || advertisement.localPref !== null) {
      const peersOnNodes = selectedPeers.filter((peer) => haveCommonNode(peer, advertisement, nodes))
      checkPrepend(advertisement, { peers: peersOnNodes, nodes }, reporter)
      checkLocalPref(advertisement, peersOnNodes, reporter)
    }

    // Like MetalLB, this check ignores whether the peer and the advertisement share a node.
    const echoPeers = hasEchoPeer ? selectedPeers.filter(({ bfd }) => bfd?.echoMode) : []
    checkEcho(pools, echoPeers, reporter)
    yield
  }
}

/** Reports prepending a peer's ASN, because a router drops routes with its own AS in the path (RFC 4271 §9.1.2). */
function checkPrepend(
  object: BgpAdvertisement,
  { peers, nodes }: Omit<Context, 'report'>,
  reporter: ProblemReporter,
): void {
  const { asPrepend } = object
  const asn = asPrepend?.asn
  const loopingPeers = peers.filter((peer) => !isIbgpPeer(peer) && peer.remoteAs === asn)
  if (!asn || loopingPeers.length === 0) return

  const names = loopingPeers.map(({ name }) => name)
  const message =
    `asPrepend.asn ${asn} is the AS number of ${formatNamedList('BGPPeer', names)}. A router treats a route with its own AS number as a loop, and drops the route. ` +
    `Prepend the local AS number, or leave ${pluralize(names.length, 'that peer', 'those peers')} out of spec.peers.`
  const reportConflict = selectConflictReporter(reporter, { object, others: loopingPeers, nodes })
  reportConflict('prependsPeerAsn', 'spec.asPrepend.asn', message)
}

/**
 * Warns about a localPref on an advertisement without iBGP peers, because LOCAL_PREF is not sent to external peers (RFC
 * 4271 §5.1.5).
 */
function checkLocalPref({ localPref }: BgpAdvertisement, peers: readonly Peer[], reporter: ProblemReporter): void {
  if (localPref === null || peers.length === 0 || peers.some(isIbgpPeer)) return

  const names = peers.map(({ name }) => name)
  const message =
    `localPref ${localPref} has no effect. It is sent only to iBGP peers, and all selected peers use eBGP (${formatNamedList('BGPPeer', names)}). ` +
    'Use med, asPathPrepend or a community instead.'
  reporter.warning('localPrefOnEbgp', 'spec.localPref', message)
}

/** Reports an advertisement that sends an IPv6 pool to peers with BFD echo mode, which works only with IPv4. */
function checkEcho(pools: readonly Pool[], echoPeers: readonly Peer[], reporter: ProblemReporter): void {
  const pool = pools.find(({ blocks }) => blocks.some(({ range }) => range.family === 'ipv6'))
  if (!pool || echoPeers.length === 0) return

  const names = echoPeers.map(({ name, bfdProfile }) => `${name} (BFDProfile ${bfdProfile})`)
  const message =
    `Pool ${pool.name} has IPv6 addresses, but BFD echo mode works only with IPv4. Echo mode is on for ${formatNamedList('BGPPeer', names)}. ` +
    `Turn echoMode off, or leave ${pluralize(names.length, 'that peer', 'those peers')} out of spec.peers.`
  reporter.error('echoWithIpv6', 'spec.peers', message)
}

const AGGREGATION_FIELDS = { ipv4: 'aggregationLength', ipv6: 'aggregationLengthV6' } as const

/**
 * Maximum number of pools that are reported as too small for one aggregation length. Without a limit, one mistake could
 * cause a thousand errors.
 */
const MAX_REPORTED_POOLS = 4

/**
 * Reports BGPAdvertisements whose aggregate prefixes extend beyond a pool and would attract traffic for other
 * addresses. For an address range, it is sufficient that one of its prefixes is as wide as the aggregate, as in
 * MetalLB.
 */
export function* reportOversizedAggregates(
  attachments: readonly AdvertisementWithPools<BgpAdvertisement>[],
  report: ProblemCollector,
): Generator<void> {
  for (const { advertisement, pools } of attachments) {
    const reporter = report.forName('BGPAdvertisement', advertisement.name)
    for (const family of ['ipv4', 'ipv6'] as const) {
      const field = AGGREGATION_FIELDS[family]
      const length = advertisement[field]
      if (length >= ADDRESS_BITS[family]) continue

      const errors = pools.flatMap((pool) => {
        const uncovered = removeCoveredBlocks(pool, pools, length)
        return checkAggregationLength(length, family, uncovered) ?? []
      })

      for (const error of errors.slice(0, MAX_REPORTED_POOLS)) {
        reporter.error('aggregationExceedsPool', `spec.${field}`, error)
      }
    }
    yield
  }
}

/**
 * Returns the pool without the address blocks that another pool covers. Only a pool that overlaps this pool through
 * metallb.io/replaces can cover a block. The block must lie inside a block of that other pool that is wide enough for a
 * prefix of `length` bits.
 *
 * For example, addresses that are split off a /24 into a new pool may stay in the route for that /24.
 */
function removeCoveredBlocks(pool: Pool, pools: readonly Pool[], length: number): Pool {
  const { overlapsWith, blocks } = pool
  if (!overlapsWith) return pool

  const overlappingBlocks = pools.flatMap((other) => (overlapsWith.includes(other.name) ? other.blocks : []))
  const wide = overlappingBlocks.map(({ range }) => range).filter((range) => findWidestPrefixLength(range) <= length)
  const isCovered = ({ family, first, last }: IpRange) =>
    wide.some((range) => range.family === family && range.first <= first && last <= range.last)

  return { ...pool, blocks: blocks.filter(({ range }) => !isCovered(range)) }
}

/**
 * Returns an error message if prefixes of `length` bits would extend beyond the pool, and null otherwise. Each entry of
 * the pool is measured by the largest prefix that it contains, and the entry for which that prefix is smallest decides.
 * For example, a pool of a /24 and a /28 needs a length of 28 or more.
 */
function checkAggregationLength(length: number, family: IpFamily, pool: Pool): string | null {
  let narrowest: { text: string; bits: number } | null = null
  for (const { text, range } of pool.blocks) {
    if (range.family !== family) continue
    const bits = findWidestPrefixLength(range)
    if (!narrowest || bits > narrowest.bits) narrowest = { text, bits }
  }
  if (!narrowest || length >= narrowest.bits) return null

  const { text, bits } = narrowest
  return (
    `${AGGREGATION_FIELDS[family]} ${length} would announce addresses outside pool ${pool.name}. The largest prefix in the pool's entry ${quoteUserString(text)} is a /${bits}. ` +
    `Use a length of ${bits} or more, or put the whole /${length} into the pool.`
  )
}
