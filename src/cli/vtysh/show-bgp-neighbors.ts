// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the vtysh commands `show bgp summary` and `show bgp neighbors`, as human-readable text and as JSON with
 * FRR's field names.
 */

import { computeKeepaliveMs, MAX_CONNECT_RETRY_MS } from '../../bgp/timers.ts'
import type { PeerEntry, PeersResponse } from '../../server/peers-schema.ts'
import { getNeighborAddressOrInterface, getPeerAsn, isEstablished } from '../peers/daemon-response.ts'
import { formatUptime, formatUptimeSince } from '../peers/format-duration.ts'
import { formatSessionError } from '../peers/render-table.ts'
import { formatTable } from '../table.ts'
import { ADDRESS_FAMILIES, type AddressFamilyName, groupRoutesByPeer } from './show-bgp-routes.ts'

const BGP_VERSION = 4

/**
 * Renders `show bgp summary` with one line per neighbor. Received routes are ignored, so an established peer always
 * shows 0 received prefixes.
 */
export function renderBgpSummary(response: PeersResponse, family: AddressFamilyName | null, nowMs: number): string {
  const peers = filterPeersByFamily(response, family)
  const [first] = peers
  if (first === undefined) return 'no BGP neighbors: no BGPPeer selects this node\n'

  const table = formatTable(peers, {
    Neighbor: getNeighborKey,
    V: () => String(BGP_VERSION),
    AS: getPeerAsn,
    MsgRcvd: (peer) => String(countMessages(peer, 'received')),
    MsgSent: (peer) => String(countMessages(peer, 'sent')),
    'Up/Down': (peer) => formatUpDown(peer, nowMs),
    'State/PfxRcd': (peer) => (isEstablished(peer) ? '0' : peer.dialBlocker?.reason || peer.state),
    PfxSnt: (peer) => String(isEstablished(peer) ? (peer.routes.sent ?? 0) : 0),
    Peer: (peer) => peer.name,
  })

  const localRouter = `router identifier ${first.routerId}, local AS ${first.localAsn ?? ''}`
  const up = peers.filter(isEstablished).length
  return `node ${response.node}, ${localRouter}\n\n${table}\n${peers.length} neighbors, ${up} established\n`
}

/**
 * Builds the output of `show bgp summary json`, keyed by address family. If the command included `unicast`, returns
 * that family's summary directly, as FRR does.
 */
export function buildBgpSummaryJson(
  response: PeersResponse,
  { family, unicast }: Readonly<{ family: AddressFamilyName | null; unicast: boolean }>,
  nowMs: number,
): unknown {
  if (family !== null && unicast) return buildFamilySummaryJson(response, family, nowMs)

  const requested = family === null ? ADDRESS_FAMILIES : [family]
  const families = requested.filter((name) => filterPeersByFamily(response, name).length > 0)
  return Object.fromEntries(families.map((name) => [`${name}Unicast`, buildFamilySummaryJson(response, name, nowMs)]))
}

function buildFamilySummaryJson(response: PeersResponse, family: AddressFamilyName, nowMs: number): unknown {
  const peers = filterPeersByFamily(response, family)
  const sent = groupRoutesByPeer(response)

  const entries = peers.map((peer) => {
    const { name } = peer
    const upMs = isEstablished(peer) ? nowMs - Date.parse(peer.since) : 0
    const fields = {
      ...buildCommonFields(peer),
      version: BGP_VERSION,
      msgRcvd: countMessages(peer, 'received'),
      msgSent: countMessages(peer, 'sent'),
      peerUptime: formatUpDown(peer, nowMs),
      peerUptimeMsec: upMs,
      pfxRcd: 0,
      pfxSnt: sent.get(`${family} ${name}`)?.length ?? 0,
      state: peer.state,
      peerState: 'OK',
      desc: name,
    }
    return [getNeighborKey(peer), fields]
  })

  return {
    routerId: peers[0]?.routerId ?? '',
    as: peers[0]?.localAsn ?? 0,
    vrfName: 'default',
    peerCount: peers.length,
    peers: Object.fromEntries(entries),
    failedPeers: peers.filter((peer) => !isEstablished(peer)).length,
    totalPeers: peers.length,
  }
}

/**
 * Builds the output of `show bgp neighbors json` for the given peers. `response` must include the routes sent to them.
 */
export function buildNeighborsJson(response: PeersResponse, peers: readonly PeerEntry[], nowMs: number): unknown {
  const sent = groupRoutesByPeer(response)
  const entries = peers.map((peer) => {
    const families = ADDRESS_FAMILIES.filter((family) => peer.families.includes(family))
    const familyEntries = families.map((family) => {
      const sentPrefixCounter = sent.get(`${family} ${peer.name}`)?.length ?? 0
      return [`${family}Unicast`, { acceptedPrefixCounter: 0, sentPrefixCounter }]
    })

    const fields = { ...buildNeighborJson(peer, nowMs), addressFamilyInfo: Object.fromEntries(familyEntries) }
    return [getNeighborKey(peer), fields]
  })
  return Object.fromEntries(entries)
}

/** Builds FRR's JSON for one neighbor. Undefined fields are omitted during serialization. */
function buildNeighborJson(peer: PeerEntry, nowMs: number): object {
  const isInternal = peer.peerAsn === peer.localAsn || peer.expectedAsn === 'internal'
  const linkField = isInternal ? 'nbrInternalLink' : 'nbrExternalLink'
  // This is undefined while the session is down, which leaves out the three `bgpTimerUp` fields.
  const sinceMs = isEstablished(peer) ? Date.parse(peer.since) : undefined

  return {
    ...buildCommonFields(peer),
    [linkField]: true,
    nbrDesc: peer.name,
    bgpVersion: BGP_VERSION,
    remoteRouterId: peer.peerRouterId || '0.0.0.0',
    localRouterId: peer.routerId,
    bgpState: peer.state,
    bgpTimerUpMsec: sinceMs && nowMs - sinceMs,
    bgpTimerUpString: sinceMs && formatUptime(nowMs - sinceMs),
    bgpTimerUpEstablishedEpoch: sinceMs && Math.floor(sinceMs / 1000),
    bgpTimerConfiguredHoldTimeMsecs: peer.timers.offeredHoldMs ?? 0,
    bgpTimerConfiguredKeepAliveIntervalMsecs: computeKeepaliveMs(peer.timers.offeredHoldMs ?? 0, peer.keepaliveTimeMs),
    bgpTimerHoldTimeMsecs: peer.timers.holdMs ?? 0,
    bgpTimerKeepAliveIntervalMsecs: peer.timers.keepaliveMs ?? 0,
    connectRetryTimer: (peer.connectTimeMs ?? MAX_CONNECT_RETRY_MS) / 1000,
    messageStats: buildMessageStats(peer),
    lastResetDueTo: formatSessionError(peer) || undefined,
    hostLocal: peer.local?.address || undefined,
    portLocal: peer.local?.port || undefined,
    hostForeign: peer.remote?.address || undefined,
    portForeign: peer.remote?.port || undefined,
    peerBfdInfo: peer.bfd ? { status: peer.bfd.state } : undefined,
  }
}

/** BGP message types, as pairs of FRR's name and the name in the `peers` response. */
const MESSAGE_TYPES = [
  ['opens', 'open'],
  ['notifications', 'notification'],
  ['updates', 'update'],
  ['keepalives', 'keepalive'],
  ['routeRefresh', 'routeRefresh'],
] as const

function buildMessageStats(peer: PeerEntry): object {
  const counts = MESSAGE_TYPES.flatMap(([name, type]) => [
    [`${name}Sent`, peer.counters.sent[type]],
    [`${name}Recv`, peer.counters.received[type]],
  ])
  return {
    ...Object.fromEntries(counts),
    totalSent: countMessages(peer, 'sent'),
    totalRecv: countMessages(peer, 'received'),
  }
}

function buildCommonFields(peer: PeerEntry): object {
  return {
    // This is 0 if the peer's AS number is not known yet.
    remoteAs: peer.peerAsn || (typeof peer.expectedAsn === 'number' ? peer.expectedAsn : 0),
    localAs: peer.localAsn ?? 0,
    connectionsEstablished: peer.counters.ups,
    connectionsDropped: peer.counters.downs,
  }
}

/**
 * Returns the peers whose session negotiated the address family, or all peers if `family` is null. For a session that
 * is down, the family of the peer's address is used instead, and a peer whose address is unknown is in both families.
 */
function filterPeersByFamily({ peers }: PeersResponse, family: AddressFamilyName | null): readonly PeerEntry[] {
  if (family === null) return peers
  return peers.filter(({ families, address }) => {
    if (families.length > 0) return families.includes(family)
    if (!address) return true

    const addressFamily = address.includes(':') ? 'ipv6' : 'ipv4'
    return addressFamily === family
  })
}

function getNeighborKey(peer: PeerEntry): string {
  return getNeighborAddressOrInterface(peer) || peer.name
}

function formatUpDown(peer: PeerEntry, nowMs: number): string {
  const wasUp = isEstablished(peer) || peer.counters.ups > 0
  return wasUp ? formatUptimeSince(peer.since, nowMs) : 'never'
}

/** Returns the total number of BGP messages of all types sent to or received from the peer. */
function countMessages(peer: PeerEntry, direction: 'sent' | 'received'): number {
  return Object.values(peer.counters[direction]).reduce((sum, count) => sum + count, 0)
}
