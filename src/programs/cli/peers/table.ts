// SPDX-License-Identifier: Apache-2.0
/** Renders the table of a node's BGP peers for `metallb peers`. */
import { fieldAt, listAt, textAt } from '../../../lib/unchecked.ts'
import { printable, type Row, section } from '../../daemon/text-table.ts'
import { asOf, isEstablished, neighbourOf, wordAt } from './document.ts'
import { elapsedSince } from './elapsed.ts'

const HEADS = ['PEER', 'ADDRESS', 'AS', 'STATE', 'FOR', 'ROUTES', 'BFD', 'LAST ERROR']
const BGP_PORT = '179'

/**
 * Renders the table of BGP peers, followed by session warnings and the number of suppressed routes. `nowMs` is the
 * wall-clock time on the daemon's host.
 */
export function peersTable(document: unknown, nowMs: number): string {
  const peers = listAt(document, 'peers')
  const title = `BGP PEERS OF ${textAt(document, 'node') || 'THIS NODE'}`
  const rows = peers.map((peer) => rowOf(peer, nowMs))
  const table =
    section(title, HEADS, rows) +
    peers.map(formatWarnings).join('') +
    formatLine(textAt(document, 'conflictCheckFailure'))
  const held = listAt(document, 'held').length
  if (held === 0) return table
  const subject = held === 1 ? '1 route is' : `${held} routes are`
  return `${table}${subject} held back: metallb peers NAME says which, and why.\n`
}

/**
 * Formats the warnings for one peer. The conflict of a session that is down is omitted, because its table row already
 * shows it.
 */
function formatWarnings(peer: unknown): string {
  const conflict = isEstablished(peer) ? textAt(peer, 'conflict') : ''
  const warnings = [textAt(peer, 'limits'), conflict, textAt(peer, 'bfd', 'portMismatch')]
  return warnings.map((warning) => warning && formatLine(`${textAt(peer, 'name')}: ${warning}`)).join('')
}

function formatLine(text: string): string {
  return text && `${printable(`${text}.`)}\n`
}

function rowOf(peer: unknown, nowMs: number): Row {
  const up = isEstablished(peer)
  return [
    textAt(peer, 'name'),
    placeText(peer),
    asOf(peer),
    textAt(peer, 'withheld', 'reason') || textAt(peer, 'state'),
    elapsedSince(textAt(peer, 'since'), nowMs),
    up ? wordAt(peer, 'routes', 'sent') : '-',
    bfdText(peer),
    up ? '' : errorText(peer),
  ]
}

/** Formats why a BGP session was lost, followed by the current error. The original cause is usually the one to fix. */
export function errorText(peer: unknown): string {
  const lost = textAt(peer, 'lastDown', 'why')
  const now = textAt(peer, 'withheld', 'message') || textAt(peer, 'lastError', 'why')
  return lost === '' || lost === now ? now : `${lost}; now: ${now}`
}

/** Formats a BGP peer's endpoint, such as `192.0.2.1`, `[2001:db8::1]:1790`, `eth0` or `192.0.2.1 in VRF red`. */
export function placeText(peer: unknown): string {
  const [neighbour, port, vrf] = [neighbourOf(peer), wordAt(peer, 'port'), textAt(peer, 'vrf')]
  const shown = neighbour.includes(':') ? `[${neighbour}]` : neighbour
  const place = port === '' || port === BGP_PORT ? neighbour : `${shown}:${port}`
  return vrf === '' ? place : `${place} in VRF ${vrf}`
}

function bfdText(peer: unknown): string {
  if (fieldAt(peer, 'bfd') === null || fieldAt(peer, 'bfd') === undefined)
    return textAt(peer, 'bfdProfile') && 'none yet'
  return textAt(peer, 'bfd', 'state')
}
