// SPDX-License-Identifier: Apache-2.0
/** Renders the detailed view of one BGP peer for `metallb peers NAME`. */

import { sanitizeForTerminal, type TableRow } from '../../lib/text-table.ts'
import { formatApproximateAge } from '../../lib/time-format.ts'
import { asRecord, getNestedField, getNestedList, getNestedString } from '../../lib/unstructured.ts'
import { formatTableSection } from '../table.ts'
import {
  getNeighborAddressOrInterface,
  getNumberOrZero,
  getPeerAsn,
  getScalarText,
  joinListField,
} from './daemon-response.ts'
import { formatPeerEndpoint } from './render-table.ts'

/**
 * Renders the session details, sent routes and suppressed routes of one BGP peer. `response` must contain only that
 * peer (see `filterResponseByPeer`).
 */
export function renderPeerDetails(response: unknown, nowMs: number): string {
  const [peer] = getNestedList(response, 'peers')
  return [
    renderSessionDetails(peer, nowMs),
    formatTableSection(
      'ROUTES SENT',
      ['PREFIX', 'NEXT HOP', 'AS PATH', 'MED', 'LOCALPREF', 'COMMUNITIES'],
      buildRouteRows(response),
    ),
    formatTableSection('ROUTES SUPPRESSED', ['PREFIX', 'REASON'], buildSuppressedRows(response)),
  ].join('')
}

/** Renders the session state, timers, capabilities, message counters and BFD state of one BGP peer. */
export function renderSessionDetails(peer: unknown, nowMs: number): string {
  const bfd = getNestedField(peer, 'bfd')
  return [
    renderDetailSection(`BGP PEER ${getNestedString(peer, 'name')}`, [
      ...buildSessionRows(peer, nowMs),
      ...buildTimerRows(peer),
    ]),
    renderDetailSection('CAPABILITIES', buildCapabilityRows(peer)),
    formatTableSection('MESSAGES', ['', 'SENT', 'RECEIVED'], buildMessageRows(peer)),
    ...(bfd ? [renderDetailSection('BFD', buildBfdRows(bfd, nowMs))] : []),
  ].join('')
}

type DetailRow = readonly [name: string, value: string]

/** Renders a titled list of name and value pairs, omitting empty values. */
function renderDetailSection(title: string, rows: readonly DetailRow[]): string {
  const nonEmpty = rows.filter(([, value]) => value !== '')
  const width = Math.max(0, ...nonEmpty.map(([name]) => name.length))
  return `${sanitizeForTerminal(title)}\n${nonEmpty.map(([name, value]) => `  ${name.padEnd(width)}  ${sanitizeForTerminal(value)}\n`).join('')}\n`
}

function buildSessionRows(peer: unknown, nowMs: number): DetailRow[] {
  const since = getNestedString(peer, 'since')
  const [lastDown, error] = [formatLastError(peer, 'lastDown', nowMs), formatLastError(peer, 'lastError', nowMs)]
  const discoveredAddress =
    getNestedString(peer, 'interface') === ''
      ? ''
      : getNestedString(peer, 'remote', 'address') || getNestedString(peer, 'address')
  return [
    ['address', formatPeerEndpoint(peer)],
    ['discovered', discoveredAddress === getNeighborAddressOrInterface(peer) ? '' : discoveredAddress],
    ['AS', `${getPeerAsn(peer)}, local ${getScalarText(peer, 'localAsn')}`],
    [
      'state',
      since === ''
        ? getNestedString(peer, 'state')
        : `${getNestedString(peer, 'state')} for ${formatApproximateAge(since, nowMs)}`,
    ],
    ['blocked by', formatDialBlocker(peer)],
    ['conflict', formatDialBlocker(peer) === '' ? getNestedString(peer, 'conflict') : ''],
    ['connection', formatConnection(peer)],
    [
      'router ID',
      [getNestedString(peer, 'peerRouterId'), `local ${getNestedString(peer, 'routerId')}`].filter(Boolean).join(', '),
    ],
    ['families', joinListField(peer, 'families')],
    ['stale', joinListField(peer, 'staleFamilies')],
    ['session lost', lastDown === error ? '' : lastDown],
    ['last error', error],
    ['attempts', formatAttempts(peer)],
    [
      'routes',
      `${getNumberOrZero(peer, 'routes', 'sent')} sent, ${getNumberOrZero(peer, 'routes', 'pending')} pending`,
    ],
    [
      'received',
      `${getNumberOrZero(peer, 'received', 'announced')} routes, ${getNumberOrZero(peer, 'received', 'withdrawn')} withdrawals (all ignored)`,
    ],
  ]
}

function formatDialBlocker(peer: unknown): string {
  const reason = getNestedString(peer, 'dialBlocker', 'reason')
  return reason && `${getNestedString(peer, 'dialBlocker', 'message')} (${reason})`
}

function formatConnection(peer: unknown): string {
  const [local, remote] = ['local', 'remote'].map((side) => formatEndpoint(getNestedField(peer, side)))
  if (!local || !remote) return ''
  return `${local} to ${remote}, initiated by ${getNestedString(peer, 'initiatedBy')}`
}

function formatEndpoint(socket: unknown): string {
  const address = getNestedString(socket, 'address')
  return address && `${address.includes(':') ? `[${address}]` : address}:${getNumberOrZero(socket, 'port')}`
}

function formatAttempts(peer: unknown): string {
  const [attempts, flaps] = [getNumberOrZero(peer, 'attempts'), getNumberOrZero(peer, 'flaps')]
  const failed = attempts === 0 ? [] : [`${attempts} consecutive failures`]
  return [...failed, ...(flaps === 0 ? [] : [`${flaps} session flaps`])].join(', ')
}

function buildTimerRows(peer: unknown): DetailRow[] {
  const remaining = Object.entries(asRecord(getNestedField(peer, 'timers', 'leftMs')))
  const hold = getNestedField(peer, 'timers', 'holdMs')
  const negotiated = `hold ${formatSeconds(hold)}, keepalive ${formatSeconds(getNestedField(peer, 'timers', 'keepaliveMs'))}`
  const peerHoldMs = getNestedField(peer, 'timers', 'peerHoldMs')
  const offers = [
    `local ${formatSeconds(getNestedField(peer, 'timers', 'offeredHoldMs'))}`,
    ...(typeof peerHoldMs === 'number' ? [`remote ${formatSeconds(peerHoldMs)}`] : []),
  ]
  return [
    ['timers', typeof hold === 'number' ? negotiated : ''],
    ['hold time', offers.join(', ')],
    ['remaining', remaining.map(([name, ms]) => `${name} ${formatSeconds(ms)}`).join(', ')],
  ]
}

function formatSeconds(ms: unknown): string {
  return typeof ms === 'number' ? `${Math.round(ms / 100) / 10} s` : '-'
}

function buildCapabilityRows(peer: unknown): DetailRow[] {
  return [
    ['sent', joinListField(peer, 'capabilities', 'sent')],
    ['received', joinListField(peer, 'capabilities', 'received')],
    ['omitted', joinListField(peer, 'capabilities', 'omitted')],
    ['missing', joinListField(peer, 'capabilities', 'missing')],
  ]
}

const MESSAGE_TYPES = [
  ['OPEN', 'open'],
  ['UPDATE', 'update'],
  ['NOTIFICATION', 'notification'],
  ['KEEPALIVE', 'keepalive'],
  ['ROUTE-REFRESH', 'routeRefresh'],
] as const

function buildMessageRows(peer: unknown): TableRow[] {
  const formatCounter = (...path: readonly string[]) => String(getNumberOrZero(peer, 'counters', ...path))
  return [
    ...MESSAGE_TYPES.map(([label, type]) => [label, formatCounter('sent', type), formatCounter('received', type)]),
    ['malformed', '', formatCounter('malformed')],
    ['UPDATE errors', '', formatCounter('updateErrors')],
  ]
}

function buildBfdRows(session: unknown, nowMs: number): DetailRow[] {
  const [state, diag] = [getNestedString(session, 'state'), getNestedString(session, 'diag')]
  const remote = getNestedString(session, 'remoteDiag')
  const getCounter = (name: string) => getNumberOrZero(session, 'counters', name)
  return [
    ['profile', getNestedString(session, 'profile')],
    [
      'state',
      `${state} for ${formatApproximateAge(getNestedString(session, 'since'), nowMs)}${diag === 'none' ? '' : `, diagnostic ${diag}`}`,
    ],
    ['remote state', `${getNestedString(session, 'remoteState')}${remote === 'none' ? '' : `, diagnostic ${remote}`}`],
    [
      'intervals',
      `transmit every ${getNumberOrZero(session, 'intervalMs')} ms, detection time ${getNumberOrZero(session, 'detectMs')} ms`,
    ],
    ['control', `${getCounter('controlOut')} packets sent, ${getCounter('controlIn')} received`],
    ['echo', `${getCounter('echoOut')} packets sent, ${getCounter('echoIn')} received`],
    ['last down', formatLastError(session, 'lastDown', nowMs)],
    ['port mismatch', getNestedString(session, 'portMismatch')],
    ['open error', getNestedString(session, 'error')],
    ['transitions', `${getNumberOrZero(session, 'upEvents')} up, ${getNumberOrZero(session, 'downEvents')} down`],
  ]
}

/**
 * Formats the reason for a session's last error or last down transition, and how long ago it occurred. Returns '' if
 * there is none.
 */
function formatLastError(session: unknown, field: 'lastDown' | 'lastError', nowMs: number): string {
  const reason = getNestedString(session, field, 'reason')
  const source = getNestedString(session, field, 'source')
  const age = formatApproximateAge(getNestedString(session, field, 'at'), nowMs)
  return reason && `${reason} (${age} ago${source && `, from ${source}`})`
}

function buildRouteRows(response: unknown): TableRow[] {
  return getNestedList(response, 'routes').map((route) => [
    getNestedString(route, 'prefix'),
    joinListField(route, 'nextHops'),
    getNestedString(route, 'asPath'),
    getScalarText(route, 'med'),
    getScalarText(route, 'localPref'),
    [joinListField(route, 'communities'), joinListField(route, 'largeCommunities')]
      .filter((text) => text !== '')
      .join(', '),
  ])
}

const SUPPRESSION_MESSAGES: Readonly<Record<string, string>> = {
  notEstablished: 'the session is not established',
  familyNotNegotiated: 'the peer did not negotiate this address family',
  noNextHop: 'this node has no next hop of this address family on the session',
  attributesTooLong: 'the path attributes exceed the maximum message size',
}

function buildSuppressedRows(response: unknown): TableRow[] {
  return getNestedList(response, 'suppressedRoutes').map((route) => {
    const reason = getNestedString(route, 'reason')
    return [
      getNestedString(route, 'prefix'),
      Object.hasOwn(SUPPRESSION_MESSAGES, reason) ? `${SUPPRESSION_MESSAGES[reason]} (${reason})` : reason,
    ]
  })
}
