// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the vtysh commands `show bgp summary` and `show bgp neighbors`, as human-readable text and as JSON with
 * FRR's field names.
 */

import { asRecord, getNestedField, getNestedList, getNestedString } from '../../lib/unstructured.ts'
import {
  getNeighborAddressOrInterface,
  getNumberOrZero,
  getPeerAsn,
  getScalarText,
  isEstablished,
} from '../peers/daemon-response.ts'
import { formatUptime, formatUptimeSince } from '../peers/format-duration.ts'
import { formatSessionError } from '../peers/render-table.ts'
import { formatTable } from '../table.ts'
import { ADDRESS_FAMILIES, type AddressFamilyName, groupRoutesByPeer } from './show-bgp-routes.ts'

const BGP_VERSION = 4

/**
 * Renders `show bgp summary` with one line per neighbor. Received routes are ignored, so an established peer always
 * shows 0 received prefixes.
 */
export function renderBgpSummary(response: unknown, family: AddressFamilyName | null, nowMs: number): string {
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
    'State/PfxRcd': (peer) =>
      isEstablished(peer) ? '0' : getNestedString(peer, 'dialBlocker', 'reason') || getNestedString(peer, 'state'),
    PfxSnt: (peer) => String(isEstablished(peer) ? getNumberOrZero(peer, 'routes', 'sent') : 0),
    Peer: (peer) => getNestedString(peer, 'name'),
  })
  const localRouter = `router identifier ${getNestedString(first, 'routerId')}, local AS ${getScalarText(first, 'localAsn')}`
  const up = peers.filter(isEstablished).length
  return `node ${getNestedString(response, 'node')}, ${localRouter}\n\n${table}\n${peers.length} neighbors, ${up} established\n`
}

/**
 * Builds the output of `show bgp summary json`, keyed by address family. If the command included `unicast`, returns
 * that family's summary directly, as FRR does.
 */
export function buildBgpSummaryJson(
  response: unknown,
  { family, unicast }: Readonly<{ family: AddressFamilyName | null; unicast: boolean }>,
  nowMs: number,
): unknown {
  if (family !== null && unicast) return buildFamilySummaryJson(response, family, nowMs)
  const requested = family === null ? ADDRESS_FAMILIES : [family]
  const families = requested.filter((one) => filterPeersByFamily(response, one).length > 0)
  return Object.fromEntries(families.map((one) => [`${one}Unicast`, buildFamilySummaryJson(response, one, nowMs)]))
}

function buildFamilySummaryJson(response: unknown, family: AddressFamilyName, nowMs: number): unknown {
  const peers = filterPeersByFamily(response, family)
  const sent = groupRoutesByPeer(response)
  const entries = peers.map((peer) => {
    const name = getNestedString(peer, 'name')
    const upMs = isEstablished(peer) ? nowMs - Date.parse(getNestedString(peer, 'since')) : 0
    const fields = {
      ...buildCommonFields(peer),
      version: BGP_VERSION,
      msgRcvd: countMessages(peer, 'received'),
      msgSent: countMessages(peer, 'sent'),
      peerUptime: formatUpDown(peer, nowMs),
      peerUptimeMsec: upMs,
      pfxRcd: 0,
      pfxSnt: sent.get(`${family} ${name}`)?.length ?? 0,
      state: getNestedString(peer, 'state'),
      peerState: 'OK',
      desc: name,
    }
    return [getNeighborKey(peer), fields]
  })
  return {
    routerId: getNestedString(peers[0], 'routerId'),
    as: getNumberOrZero(peers[0], 'localAsn'),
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
export function buildNeighborsJson(response: unknown, peers: readonly unknown[], nowMs: number): unknown {
  const sent = groupRoutesByPeer(response)
  const entries = peers.map((peer) => {
    const families = ADDRESS_FAMILIES.filter((family) => getNestedList(peer, 'families').includes(family)).map(
      (family) => {
        const sentPrefixCounter = sent.get(`${family} ${getNestedString(peer, 'name')}`)?.length ?? 0
        return [`${family}Unicast`, { acceptedPrefixCounter: 0, sentPrefixCounter }]
      },
    )
    return [
      getNeighborKey(peer),
      { ...buildNeighborJson(peer, nowMs), addressFamilyInfo: Object.fromEntries(families) },
    ]
  })
  return Object.fromEntries(entries)
}

/** Builds FRR's JSON for one neighbor. Undefined fields are omitted during serialization. */
function buildNeighborJson(peer: unknown, nowMs: number): object {
  const internal =
    getNestedField(peer, 'peerAsn') === getNestedField(peer, 'localAsn') ||
    getNestedField(peer, 'expectedAsn') === 'internal'
  const sinceMs = isEstablished(peer) ? Date.parse(getNestedString(peer, 'since')) : undefined
  return {
    ...buildCommonFields(peer),
    [internal ? 'nbrInternalLink' : 'nbrExternalLink']: true,
    nbrDesc: getNestedString(peer, 'name'),
    bgpVersion: BGP_VERSION,
    remoteRouterId: getNestedString(peer, 'peerRouterId') || '0.0.0.0',
    localRouterId: getNestedString(peer, 'routerId'),
    bgpState: getNestedString(peer, 'state'),
    bgpTimerUpMsec: sinceMs && nowMs - sinceMs,
    bgpTimerUpString: sinceMs && formatUptime(nowMs - sinceMs),
    bgpTimerUpEstablishedEpoch: sinceMs && Math.floor(sinceMs / 1000),
    bgpTimerConfiguredHoldTimeMsecs: getNumberOrZero(peer, 'timers', 'offeredHoldMs'),
    bgpTimerHoldTimeMsecs: getNumberOrZero(peer, 'timers', 'holdMs'),
    bgpTimerKeepAliveIntervalMsecs: getNumberOrZero(peer, 'timers', 'keepaliveMs'),
    messageStats: buildMessageStats(peer),
    lastResetDueTo: formatSessionError(peer) || undefined,
    hostLocal: getNestedString(peer, 'local', 'address') || undefined,
    portLocal: getNumberOrZero(peer, 'local', 'port') || undefined,
    hostForeign: getNestedString(peer, 'remote', 'address') || undefined,
    portForeign: getNumberOrZero(peer, 'remote', 'port') || undefined,
    peerBfdInfo: getNestedField(peer, 'bfd') ? { status: getNestedString(peer, 'bfd', 'state') } : undefined,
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

function buildMessageStats(peer: unknown): object {
  const counts = MESSAGE_TYPES.flatMap(([name, type]) => [
    [`${name}Sent`, getNumberOrZero(peer, 'counters', 'sent', type)],
    [`${name}Recv`, getNumberOrZero(peer, 'counters', 'received', type)],
  ])
  return {
    ...Object.fromEntries(counts),
    totalSent: countMessages(peer, 'sent'),
    totalRecv: countMessages(peer, 'received'),
  }
}

function buildCommonFields(peer: unknown): object {
  return {
    // This is 0 if the peer's AS number is not known yet.
    remoteAs: getNumberOrZero(peer, 'peerAsn') || getNumberOrZero(peer, 'expectedAsn'),
    localAs: getNumberOrZero(peer, 'localAsn'),
    connectionsEstablished: getNumberOrZero(peer, 'counters', 'ups'),
    connectionsDropped: getNumberOrZero(peer, 'counters', 'downs'),
  }
}

/**
 * Returns the peers whose session negotiated the address family. For a session that is down, the family of the peer's
 * address is used instead.
 */
function filterPeersByFamily(response: unknown, family: AddressFamilyName | null): readonly unknown[] {
  const peers = getNestedList(response, 'peers')
  if (family === null) return peers
  return peers.filter((peer) => {
    const families = getNestedList(peer, 'families')
    if (families.length > 0) return families.includes(family)
    const address = getNestedString(peer, 'address')
    return address === '' || address.includes(':') === (family === 'ipv6')
  })
}

function getNeighborKey(peer: unknown): string {
  return getNeighborAddressOrInterface(peer) || getNestedString(peer, 'name')
}

function formatUpDown(peer: unknown, nowMs: number): string {
  const wasUp = isEstablished(peer) || getNumberOrZero(peer, 'counters', 'ups') > 0
  return wasUp ? formatUptimeSince(getNestedString(peer, 'since'), nowMs) : 'never'
}

/** Returns the total number of BGP messages of all types sent to or received from the peer. */
function countMessages(peer: unknown, direction: 'sent' | 'received'): number {
  const counts = asRecord(getNestedField(peer, 'counters', direction))
  return Object.keys(counts).reduce((sum, type) => sum + getNumberOrZero(counts, type), 0)
}
