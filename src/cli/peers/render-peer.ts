// SPDX-License-Identifier: Apache-2.0
/** Renders the detailed view of one BGP peer for `metallb peers NAME`. */

import { sanitizeForTerminal, type TableRow } from '../../lib/text-table.ts'
import { formatApproximateAge } from '../../lib/time-format.ts'
import { formatHostPort } from '../../net/ip.ts'
import {
  type BfdFields,
  type PeerEntry,
  parsePeersResponse,
  type RouteEntry,
  type SessionError,
  type Socket,
  type SuppressedRouteEntry,
} from '../../server/peers-schema.ts'
import { formatTableSection } from '../table.ts'
import { getNeighborAddressOrInterface, getPeerAsn } from './daemon-response.ts'
import { formatPeerEndpoint } from './render-table.ts'

const ROUTE_HEADERS = ['PREFIX', 'NEXT HOP', 'AS PATH', 'MED', 'LOCALPREF', 'COMMUNITIES']

/**
 * Renders the session details, sent routes and suppressed routes of one BGP peer. `response` must contain only that
 * peer (see `filterResponseByPeer`).
 */
export function renderPeerDetails(response: unknown, nowMs: number): string {
  const { peers, routes, suppressedRoutes } = parsePeersResponse(response)
  const peer = peers[0]

  const sessionText = peer ? renderSessionDetails(peer, nowMs) : ''
  const sentText = formatTableSection('ROUTES SENT', ROUTE_HEADERS, buildRouteRows(routes))
  const suppressedText = formatTableSection(
    'ROUTES SUPPRESSED',
    ['PREFIX', 'REASON'],
    buildSuppressedRows(suppressedRoutes),
  )
  return sessionText + sentText + suppressedText
}

/** Renders the session state, timers, capabilities, message counters and BFD state of one BGP peer. */
export function renderSessionDetails(peer: PeerEntry, nowMs: number): string {
  const { bfd } = peer
  return [
    renderDetailSection(`BGP PEER ${peer.name}`, [...buildSessionRows(peer, nowMs), ...buildTimerRows(peer)]),
    renderDetailSection('CAPABILITIES', buildCapabilityRows(peer)),
    formatTableSection('MESSAGES', ['', 'SENT', 'RECEIVED'], buildMessageRows(peer)),
    bfd ? renderDetailSection('BFD', buildBfdRows(bfd, nowMs)) : '',
  ].join('')
}

type DetailRow = readonly [name: string, value: string]

/** Renders a titled list of name and value pairs, omitting empty values. */
function renderDetailSection(title: string, rows: readonly DetailRow[]): string {
  const nonEmpty = rows.filter(([, value]) => value !== '')
  const width = Math.max(0, ...nonEmpty.map(([name]) => name.length))
  const lines = nonEmpty.map(([name, value]) => `  ${name.padEnd(width)}  ${sanitizeForTerminal(value)}\n`)
  return `${sanitizeForTerminal(title)}\n${lines.join('')}\n`
}

/** Returns the rows about a session. A row with the value '' is not shown, which hides repeated information. */
function buildSessionRows(peer: PeerEntry, nowMs: number): DetailRow[] {
  const { since } = peer
  const lastDown = formatLastError(peer.lastDown, nowMs)
  const error = formatLastError(peer.lastError, nowMs)
  const dialBlocker = formatDialBlocker(peer)
  // An unnumbered peer is configured by its interface, and its address is discovered.
  const discoveredAddress = peer.interface ? peer.remote?.address || (peer.address ?? '') : ''

  return [
    ['address', formatPeerEndpoint(peer)],
    ['discovered', discoveredAddress === getNeighborAddressOrInterface(peer) ? '' : discoveredAddress],
    ['AS', `${getPeerAsn(peer)}, local ${peer.localAsn ?? ''}`],
    ['state', since === '' ? peer.state : `${peer.state} for ${formatApproximateAge(since, nowMs)}`],
    ['blocked by', dialBlocker],
    ['conflict', dialBlocker === '' ? (peer.conflict ?? '') : ''],
    ['limits', peer.limits ?? ''],
    ['connection', formatConnection(peer)],
    ['router ID', [peer.peerRouterId ?? '', `local ${peer.routerId}`].filter(Boolean).join(', ')],
    ['families', peer.families.join(', ')],
    ['stale', peer.staleFamilies.join(', ')],
    ['session lost', lastDown === error ? '' : lastDown],
    ['last error', error],
    ['attempts', formatAttempts(peer)],
    ['routes', `${peer.routes.sent ?? 0} sent, ${peer.routes.pending} pending`],
    ['received', `${peer.received.announced} routes, ${peer.received.withdrawn} withdrawals (all ignored)`],
  ]
}

function formatDialBlocker({ dialBlocker }: PeerEntry): string {
  return dialBlocker?.reason ? `${dialBlocker.message} (${dialBlocker.reason})` : ''
}

function formatConnection(peer: PeerEntry): string {
  const local = formatEndpoint(peer.local)
  const remote = formatEndpoint(peer.remote)
  if (!local || !remote) return ''
  return `${local} to ${remote}, initiated by ${peer.initiatedBy ?? ''}`
}

function formatEndpoint(socket: Socket): string {
  if (!socket?.address) return ''

  const { address, port } = socket
  return formatHostPort(address, port)
}

function formatAttempts({ attempts, flaps }: PeerEntry): string {
  const parts: string[] = []
  if (attempts !== 0) parts.push(`${attempts} consecutive failures`)
  if (flaps !== 0) parts.push(`${flaps} session flaps`)
  return parts.join(', ')
}

function buildTimerRows(peer: PeerEntry): DetailRow[] {
  const { leftMs, holdMs, keepaliveMs, peerHoldMs, offeredHoldMs } = peer.timers
  const remaining = Object.entries(leftMs)

  // Each side offers a hold time in its OPEN. The peer's offer and the negotiated timers are null until that exchange.
  const isNegotiated = typeof holdMs === 'number'
  const negotiated = `hold ${formatSeconds(holdMs)}, keepalive ${formatSeconds(keepaliveMs)}`
  const offers = [`local ${formatSeconds(offeredHoldMs)}`]
  if (typeof peerHoldMs === 'number') offers.push(`remote ${formatSeconds(peerHoldMs)}`)

  return [
    ['timers', isNegotiated ? negotiated : ''],
    ['hold time', offers.join(', ')],
    ['keepalive time', peer.keepaliveTimeMs ? formatSeconds(peer.keepaliveTimeMs) : ''],
    ['connect time', peer.connectTimeMs ? formatSeconds(peer.connectTimeMs) : ''],
    ['remaining', remaining.map(([name, ms]) => `${name} ${formatSeconds(ms)}`).join(', ')],
  ]
}

// Formats milliseconds as seconds with at most one decimal.
function formatSeconds(ms: number | null): string {
  return typeof ms === 'number' ? `${Math.round(ms / 100) / 10} s` : '-'
}

function buildCapabilityRows(peer: PeerEntry): DetailRow[] {
  return [
    ['sent', peer.capabilities.sent.join(', ')],
    ['received', peer.capabilities.received?.join(', ') ?? ''],
    ['omitted', peer.capabilities.omitted.join(', ')],
    ['missing', peer.capabilities.missing.join(', ')],
  ]
}

const MESSAGE_TYPES = [
  ['OPEN', 'open'],
  ['UPDATE', 'update'],
  ['NOTIFICATION', 'notification'],
  ['KEEPALIVE', 'keepalive'],
  ['ROUTE-REFRESH', 'routeRefresh'],
] as const

function buildMessageRows(peer: PeerEntry): TableRow[] {
  const { sent, received, malformed, updateErrors } = peer.counters
  return [
    ...MESSAGE_TYPES.map(([label, type]) => [label, String(sent[type]), String(received[type])]),
    ['malformed', '', String(malformed)],
    ['UPDATE errors', '', String(updateErrors)],
  ]
}

function formatDiagnostic(diag: BfdFields['diag']): string {
  return diag === 'none' ? '' : `, diagnostic ${diag}`
}

function buildBfdRows(session: BfdFields, nowMs: number): DetailRow[] {
  const getCounter = (name: keyof BfdFields['counters']) => session.counters[name] ?? 0

  return [
    ['profile', session.profile],
    ['state', `${session.state} for ${formatApproximateAge(session.since, nowMs)}${formatDiagnostic(session.diag)}`],
    ['remote state', `${session.remoteState}${formatDiagnostic(session.remoteDiag)}`],
    ['intervals', `transmit every ${session.intervalMs} ms, detection time ${session.detectMs} ms`],
    ['control', `${getCounter('controlOut')} packets sent, ${getCounter('controlIn')} received`],
    ['echo', `${getCounter('echoOut')} packets sent, ${getCounter('echoIn')} received`],
    ['last down', formatLastError(session.lastDown, nowMs)],
    ['port mismatch', session.portMismatch ?? ''],
    ['open error', session.error ?? ''],
    ['transitions', `${session.upEvents ?? 0} up, ${session.downEvents ?? 0} down`],
  ]
}

/**
 * Formats the reason for a session's last error or last down transition, and how long ago it occurred. Returns '' if
 * there is none.
 */
function formatLastError(error: SessionError, nowMs: number): string {
  if (!error?.reason) return ''

  const { reason, at, source } = error
  const age = formatApproximateAge(at, nowMs)
  const origin = source ? `, from ${source}` : ''
  return `${reason} (${age} ago${origin})`
}

function buildRouteRows(routes: readonly RouteEntry[]): TableRow[] {
  return routes.map((route) => [
    route.prefix,
    route.nextHops.join(', '),
    route.asPath,
    String(route.med ?? ''),
    String(route.localPref ?? ''),
    [route.communities.join(', '), route.largeCommunities.join(', ')].filter((text) => text !== '').join(', '),
  ])
}

const SUPPRESSION_MESSAGES: Readonly<Record<string, string>> = {
  notEstablished: 'the session is not established',
  familyNotNegotiated: 'the peer did not negotiate this address family',
  noNextHop: "the session's interface has no address of this family to use as the next hop",
  attributesTooLong: 'the path attributes exceed the maximum message size',
}

function buildSuppressedRows(routes: readonly SuppressedRouteEntry[]): TableRow[] {
  return routes.map(({ prefix, reason }) => {
    const isKnownReason = Object.hasOwn(SUPPRESSION_MESSAGES, reason)
    return [prefix, isKnownReason ? `${SUPPRESSION_MESSAGES[reason]} (${reason})` : reason]
  })
}
