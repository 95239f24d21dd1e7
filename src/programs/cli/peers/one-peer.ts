// SPDX-License-Identifier: Apache-2.0
/** Renders the detailed view of one BGP peer for `metallb peers NAME`. */
import { fieldAt, fieldsOf, listAt, textAt } from '../../../lib/unchecked.ts'
import { printable, type Row, section } from '../../daemon/text-table.ts'
import { asOf, countAt, neighbourOf, wordAt, wordsAt } from './document.ts'
import { elapsedSince } from './elapsed.ts'
import { placeText } from './table.ts'

/**
 * Renders the session details, sent routes and suppressed routes of one BGP peer. `response` must contain only that
 * peer (see `aboutPeer`).
 */
export function onePeer(document: unknown, nowMs: number): string {
  const [peer] = listAt(document, 'peers')
  return [
    aboutSession(peer, nowMs),
    section('ROUTES SENT', ['PREFIX', 'NEXT HOP', 'AS PATH', 'MED', 'LOCALPREF', 'COMMUNITIES'], routeRows(document)),
    section('ROUTES HELD BACK', ['PREFIX', 'WHY'], heldRows(document)),
  ].join('')
}

/** Renders the session state, timers, capabilities, message counters and BFD state of one BGP peer. */
export function aboutSession(peer: unknown, nowMs: number): string {
  const bfd = fieldAt(peer, 'bfd')
  return [
    facts(`BGP PEER ${textAt(peer, 'name')}`, [...sessionRows(peer, nowMs), ...timerRows(peer)]),
    facts('CAPABILITIES', capabilityRows(peer)),
    section('MESSAGES', ['', 'SENT', 'RECEIVED'], messageRows(peer)),
    ...(bfd ? [facts('BFD', bfdRows(bfd, nowMs))] : []),
  ].join('')
}

type Fact = readonly [name: string, value: string]

/** Renders a titled list of name and value pairs, omitting empty values. */
function facts(title: string, rows: readonly Fact[]): string {
  const known = rows.filter(([, value]) => value !== '')
  const width = Math.max(0, ...known.map(([name]) => name.length))
  return `${printable(title)}\n${known.map(([name, value]) => `  ${name.padEnd(width)}  ${printable(value)}\n`).join('')}\n`
}

function sessionRows(peer: unknown, nowMs: number): Fact[] {
  const since = textAt(peer, 'since')
  const [lost, error] = [errorText(peer, 'lastDown', nowMs), errorText(peer, 'lastError', nowMs)]
  const found = textAt(peer, 'interface') === '' ? '' : textAt(peer, 'remote', 'address') || textAt(peer, 'address')
  return [
    ['address', placeText(peer)],
    ['found at', found === neighbourOf(peer) ? '' : found],
    ['AS', `${asOf(peer)}, and we are ${wordAt(peer, 'localAsn')}`],
    ['state', since === '' ? textAt(peer, 'state') : `${textAt(peer, 'state')} for ${elapsedSince(since, nowMs)}`],
    ['not dialled', reasonText(peer)],
    ['conflict', reasonText(peer) === '' ? textAt(peer, 'conflict') : ''],
    ['connection', connectionText(peer)],
    ['router ID', [textAt(peer, 'peerRouterId'), `ours ${textAt(peer, 'routerId')}`].filter(Boolean).join(', ')],
    ['families', wordsAt(peer, 'families')],
    ['stale', wordsAt(peer, 'staleFamilies')],
    ['session lost', lost === error ? '' : lost],
    ['last error', error],
    ['attempts', attemptsText(peer)],
    ['routes', `${countAt(peer, 'routes', 'sent')} sent, ${countAt(peer, 'routes', 'pending')} to be looked at`],
    [
      'heard',
      `${countAt(peer, 'received', 'announced')} routes, ${countAt(peer, 'received', 'withdrawn')} withdrawals; none is used`,
    ],
  ]
}

function reasonText(peer: unknown): string {
  const reason = textAt(peer, 'withheld', 'reason')
  return reason && `${textAt(peer, 'withheld', 'message')} (${reason})`
}

function connectionText(peer: unknown): string {
  const [local, remote] = ['local', 'remote'].map((side) => socketText(fieldAt(peer, side)))
  if (!local || !remote) return ''
  return `${local} to ${remote}, dialled by ${textAt(peer, 'dialledBy')}`
}

function socketText(socket: unknown): string {
  const address = textAt(socket, 'address')
  return address && `${address.includes(':') ? `[${address}]` : address}:${countAt(socket, 'port')}`
}

function attemptsText(peer: unknown): string {
  const [attempts, flaps] = [countAt(peer, 'attempts'), countAt(peer, 'flaps')]
  const failed = attempts === 0 ? [] : [`${attempts} in a row have failed`]
  return [...failed, ...(flaps === 0 ? [] : [`${flaps} sessions did not last`])].join(', ')
}

function timerRows(peer: unknown): Fact[] {
  const left = Object.entries(fieldsOf(fieldAt(peer, 'timers', 'leftMs')))
  const hold = fieldAt(peer, 'timers', 'holdMs')
  const agreed = `hold ${seconds(hold)}, keepalive ${seconds(fieldAt(peer, 'timers', 'keepaliveMs'))}`
  const theirs = fieldAt(peer, 'timers', 'peerHoldMs')
  const offers = [
    `we offer ${seconds(fieldAt(peer, 'timers', 'offeredHoldMs'))}`,
    ...(typeof theirs === 'number' ? [`the peer ${seconds(theirs)}`] : []),
  ]
  return [
    ['timers', typeof hold === 'number' ? agreed : ''],
    ['hold time', offers.join(', ')],
    ['left', left.map(([name, ms]) => `${name} ${seconds(ms)}`).join(', ')],
  ]
}

function seconds(ms: unknown): string {
  return typeof ms === 'number' ? `${Math.round(ms / 100) / 10} s` : '-'
}

function capabilityRows(peer: unknown): Fact[] {
  return [
    ['ours', wordsAt(peer, 'capabilities', 'sent')],
    ['the peer’s', wordsAt(peer, 'capabilities', 'received')],
    ['left out', wordsAt(peer, 'capabilities', 'leftOut')],
    ['lacking', wordsAt(peer, 'capabilities', 'lacking')],
  ]
}

const MESSAGES = [
  ['OPEN', 'open'],
  ['UPDATE', 'update'],
  ['NOTIFICATION', 'notification'],
  ['KEEPALIVE', 'keepalive'],
  ['ROUTE-REFRESH', 'routeRefresh'],
] as const

function messageRows(peer: unknown): Row[] {
  const count = (...path: readonly string[]) => String(countAt(peer, 'counters', ...path))
  return [
    ...MESSAGES.map(([word, type]) => [word, count('sent', type), count('received', type)]),
    ['not readable', '', count('malformed')],
    ['with a flaw', '', count('flaws')],
  ]
}

function bfdRows(session: unknown, nowMs: number): Fact[] {
  const [state, diag] = [textAt(session, 'state'), textAt(session, 'diag')]
  const remote = textAt(session, 'remoteDiag')
  const count = (name: string) => countAt(session, 'counters', name)
  return [
    ['profile', textAt(session, 'profile')],
    [
      'state',
      `${state} for ${elapsedSince(textAt(session, 'since'), nowMs)}${diag === 'none' ? '' : `, diagnostic ${diag}`}`,
    ],
    ['the peer', `${textAt(session, 'remoteState')}${remote === 'none' ? '' : `, diagnostic ${remote}`}`],
    [
      'intervals',
      `sends every ${countAt(session, 'intervalMs')} ms, down after ${countAt(session, 'detectMs')} ms of silence`,
    ],
    ['control', `${count('controlOut')} packets sent, ${count('controlIn')} received`],
    ['echo', `${count('echoOut')} packets sent, ${count('echoIn')} received`],
    ['last down', errorText(session, 'lastDown', nowMs)],
    ['wrong port', textAt(session, 'portMismatch')],
    ['not opened', textAt(session, 'fault')],
    ['came up', `${countAt(session, 'upEvents')} times, went down ${countAt(session, 'downEvents')} times`],
  ]
}

/**
 * Formats the reason for a session's last error or last down transition, and how long ago it occurred. Returns '' if
 * there is none.
 */
function errorText(session: unknown, field: 'lastDown' | 'lastError', nowMs: number): string {
  const why = textAt(session, field, 'why')
  return why && `${why} (${elapsedSince(textAt(session, field, 'at'), nowMs)} ago)`
}

function routeRows(document: unknown): Row[] {
  return listAt(document, 'routes').map((route) => [
    textAt(route, 'prefix'),
    wordsAt(route, 'nextHops'),
    textAt(route, 'asPath'),
    wordAt(route, 'med'),
    wordAt(route, 'localPref'),
    [wordsAt(route, 'communities'), wordsAt(route, 'largeCommunities')].filter((text) => text !== '').join(', '),
  ])
}

const WHY: Readonly<Record<string, string>> = {
  notEstablished: 'the session is not established',
  familyNotNegotiated: 'the peer does not take this address family',
  noNextHop: 'this node has no address of the family on the session',
  attributesTooLong: 'its attributes are more than one message holds',
}

function heldRows(document: unknown): Row[] {
  return listAt(document, 'held').map((held) => {
    const why = textAt(held, 'why')
    return [textAt(held, 'prefix'), Object.hasOwn(WHY, why) ? `${WHY[why]} (${why})` : why]
  })
}
