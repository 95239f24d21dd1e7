// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the vtysh commands `show bgp summary` and `show bgp neighbors`, as human-readable text and as JSON with
 * FRR's field names.
 */
import { fieldAt, fieldsOf, listAt, textAt } from '../../../lib/unchecked.ts'
import { columns } from '../../daemon/text-table.ts'
import { asOf, countAt, isEstablished, neighbourOf, wordAt } from '../peers/document.ts'
import { elapsedSince, elapsedText } from '../peers/elapsed.ts'
import { errorText } from '../peers/table.ts'
import { FAMILIES, type FamilyName, routesByPeer } from './routes.ts'

const VERSION = 4

/**
 * Renders `show bgp summary` with one line per neighbor. Received routes are ignored, so an established peer always
 * shows 0 received prefixes.
 */
export function summaryText(document: unknown, family: FamilyName | null, nowMs: number): string {
  const peers = peersOf(document, family)
  const [first] = peers
  if (first === undefined) return 'no BGP neighbors: no BGPPeer selects this node\n'
  const table = columns(peers, {
    Neighbor: placeOf,
    V: () => String(VERSION),
    AS: asOf,
    MsgRcvd: (peer) => String(messages(peer, 'received')),
    MsgSent: (peer) => String(messages(peer, 'sent')),
    'Up/Down': (peer) => upOrDown(peer, nowMs),
    'State/PfxRcd': (peer) => (isEstablished(peer) ? '0' : textAt(peer, 'withheld', 'reason') || textAt(peer, 'state')),
    PfxSnt: (peer) => String(isEstablished(peer) ? countAt(peer, 'routes', 'sent') : 0),
    Peer: (peer) => textAt(peer, 'name'),
  })
  const us = `router identifier ${textAt(first, 'routerId')}, local AS ${wordAt(first, 'localAsn')}`
  const up = peers.filter(isEstablished).length
  return `node ${textAt(document, 'node')}, ${us}\n\n${table}\n${peers.length} neighbors, ${up} established\n`
}

/**
 * Builds the output of `show bgp summary json`, keyed by address family. If the command included `unicast`, returns
 * that family's summary directly, as FRR does.
 */
export function summaryJson(
  document: unknown,
  { family, unicast }: Readonly<{ family: FamilyName | null; unicast: boolean }>,
  nowMs: number,
): unknown {
  if (family !== null && unicast) return familyJson(document, family, nowMs)
  const asked = family === null ? FAMILIES : [family]
  const families = asked.filter((one) => peersOf(document, one).length > 0)
  return Object.fromEntries(families.map((one) => [`${one}Unicast`, familyJson(document, one, nowMs)]))
}

function familyJson(document: unknown, family: FamilyName, nowMs: number): unknown {
  const peers = peersOf(document, family)
  const sent = routesByPeer(document)
  const entries = peers.map((peer) => {
    const name = textAt(peer, 'name')
    const upMs = isEstablished(peer) ? nowMs - Date.parse(textAt(peer, 'since')) : 0
    const fields = {
      ...commonJson(peer),
      version: VERSION,
      msgRcvd: messages(peer, 'received'),
      msgSent: messages(peer, 'sent'),
      peerUptime: upOrDown(peer, nowMs),
      peerUptimeMsec: upMs,
      pfxRcd: 0,
      pfxSnt: sent.get(`${family} ${name}`)?.length ?? 0,
      state: textAt(peer, 'state'),
      peerState: 'OK',
      desc: name,
    }
    return [placeOf(peer), fields]
  })
  return {
    routerId: textAt(peers[0], 'routerId'),
    as: countAt(peers[0], 'localAsn'),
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
export function neighboursJson(document: unknown, peers: readonly unknown[], nowMs: number): unknown {
  const sent = routesByPeer(document)
  const entries = peers.map((peer) => {
    const families = FAMILIES.filter((family) => listAt(peer, 'families').includes(family)).map((family) => {
      const sentPrefixCounter = sent.get(`${family} ${textAt(peer, 'name')}`)?.length ?? 0
      return [`${family}Unicast`, { acceptedPrefixCounter: 0, sentPrefixCounter }]
    })
    return [placeOf(peer), { ...neighbourJson(peer, nowMs), addressFamilyInfo: Object.fromEntries(families) }]
  })
  return Object.fromEntries(entries)
}

/** Builds FRR's JSON for one neighbor. Undefined fields are omitted during serialization. */
function neighbourJson(peer: unknown, nowMs: number): object {
  const internal = fieldAt(peer, 'peerAsn') === fieldAt(peer, 'localAsn') || fieldAt(peer, 'expectedAsn') === 'internal'
  const sinceMs = isEstablished(peer) ? Date.parse(textAt(peer, 'since')) : undefined
  return {
    ...commonJson(peer),
    [internal ? 'nbrInternalLink' : 'nbrExternalLink']: true,
    nbrDesc: textAt(peer, 'name'),
    bgpVersion: VERSION,
    remoteRouterId: textAt(peer, 'peerRouterId') || '0.0.0.0',
    localRouterId: textAt(peer, 'routerId'),
    bgpState: textAt(peer, 'state'),
    bgpTimerUpMsec: sinceMs && nowMs - sinceMs,
    bgpTimerUpString: sinceMs && elapsedText(nowMs - sinceMs),
    bgpTimerUpEstablishedEpoch: sinceMs && Math.floor(sinceMs / 1000),
    bgpTimerConfiguredHoldTimeMsecs: countAt(peer, 'timers', 'offeredHoldMs'),
    bgpTimerHoldTimeMsecs: countAt(peer, 'timers', 'holdMs'),
    bgpTimerKeepAliveIntervalMsecs: countAt(peer, 'timers', 'keepaliveMs'),
    messageStats: messageStats(peer),
    lastResetDueTo: errorText(peer) || undefined,
    hostLocal: textAt(peer, 'local', 'address') || undefined,
    portLocal: countAt(peer, 'local', 'port') || undefined,
    hostForeign: textAt(peer, 'remote', 'address') || undefined,
    portForeign: countAt(peer, 'remote', 'port') || undefined,
    peerBfdInfo: fieldAt(peer, 'bfd') ? { status: textAt(peer, 'bfd', 'state') } : undefined,
  }
}

/** BGP message types, as pairs of FRR's name and the name in the `peers` response. */
const MESSAGES = [
  ['opens', 'open'],
  ['notifications', 'notification'],
  ['updates', 'update'],
  ['keepalives', 'keepalive'],
  ['routeRefresh', 'routeRefresh'],
] as const

function messageStats(peer: unknown): object {
  const counts = MESSAGES.flatMap(([name, type]) => [
    [`${name}Sent`, countAt(peer, 'counters', 'sent', type)],
    [`${name}Recv`, countAt(peer, 'counters', 'received', type)],
  ])
  return { ...Object.fromEntries(counts), totalSent: messages(peer, 'sent'), totalRecv: messages(peer, 'received') }
}

function commonJson(peer: unknown): object {
  return {
    // This is 0 if the peer's AS number is not known yet.
    remoteAs: countAt(peer, 'peerAsn') || countAt(peer, 'expectedAsn'),
    localAs: countAt(peer, 'localAsn'),
    connectionsEstablished: countAt(peer, 'counters', 'ups'),
    connectionsDropped: countAt(peer, 'counters', 'downs'),
  }
}

/**
 * Returns the peers whose session negotiated the address family. For a session that is down, the family of the peer's
 * address is used instead.
 */
function peersOf(document: unknown, family: FamilyName | null): readonly unknown[] {
  const peers = listAt(document, 'peers')
  if (family === null) return peers
  return peers.filter((peer) => {
    const families = listAt(peer, 'families')
    if (families.length > 0) return families.includes(family)
    const address = textAt(peer, 'address')
    return address === '' || address.includes(':') === (family === 'ipv6')
  })
}

function placeOf(peer: unknown): string {
  return neighbourOf(peer) || textAt(peer, 'name')
}

function upOrDown(peer: unknown, nowMs: number): string {
  const wasUp = isEstablished(peer) || countAt(peer, 'counters', 'ups') > 0
  return wasUp ? elapsedSince(textAt(peer, 'since'), nowMs) : 'never'
}

/** Returns the total number of BGP messages of all types sent to or received from the peer. */
function messages(peer: unknown, direction: 'sent' | 'received'): number {
  const counts = fieldsOf(fieldAt(peer, 'counters', direction))
  return Object.keys(counts).reduce((sum, type) => sum + countAt(counts, type), 0)
}
