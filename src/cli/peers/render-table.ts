// SPDX-License-Identifier: Apache-2.0
/** Renders the table of a node's BGP peers for `metallb peers`. */

import { sanitizeForTerminal, type TableRow } from '../../lib/text-table.ts'
import { formatApproximateAge } from '../../lib/time-format.ts'
import { type PeerEntry, parsePeersResponse } from '../../server/peers-schema.ts'
import { formatTableSection } from '../table.ts'
import { getNeighborAddressOrInterface, getPeerAsn, isEstablished } from './daemon-response.ts'

const HEADERS = ['PEER', 'ADDRESS', 'AS', 'STATE', 'AGE', 'ROUTES', 'BFD', 'LAST ERROR']
const BGP_PORT = 179

/**
 * Renders the table of BGP peers, followed by session warnings and the number of suppressed routes. `nowMs` is the
 * wall-clock time on the daemon's host.
 */
export function renderPeersTable(response: unknown, nowMs: number, detailsCommand = 'metallb peers NAME'): string {
  const { node, peers, conflictCheckFailure = '', suppressedRoutes } = parsePeersResponse(response)
  const title = `BGP PEERS OF ${node || 'THIS NODE'}`
  const rows = peers.map((peer) => buildPeerRow(peer, nowMs))
  const warnings = peers.map(formatWarnings).join('')
  const table = formatTableSection(title, HEADERS, rows) + warnings + formatLine(conflictCheckFailure)

  const suppressedCount = suppressedRoutes.length
  if (suppressedCount === 0) return table

  const subject = suppressedCount === 1 ? '1 route is' : `${suppressedCount} routes are`
  return `${table}${subject} suppressed; run "${detailsCommand}" for details.\n`
}

/**
 * Formats the warnings for one peer. The conflict of a session that is down is omitted, because its table row already
 * shows it.
 */
function formatWarnings(peer: PeerEntry): string {
  const conflict = isEstablished(peer) ? (peer.conflict ?? '') : ''
  const warnings = [peer.limits ?? '', conflict, peer.bfd?.portMismatch ?? '']
  return warnings
    .filter((warning) => warning !== '')
    .map((warning) => formatLine(`${peer.name}: ${warning}`))
    .join('')
}

function formatLine(text: string): string {
  if (text === '') return ''
  return `${sanitizeForTerminal(`${text}.`)}\n`
}

function buildPeerRow(peer: PeerEntry, nowMs: number): TableRow {
  const up = isEstablished(peer)
  return [
    peer.name,
    formatPeerEndpoint(peer),
    getPeerAsn(peer),
    peer.dialBlocker?.reason || peer.state,
    formatApproximateAge(peer.since, nowMs),
    up ? String(peer.routes.sent ?? '') : '-',
    formatBfdState(peer),
    up ? '' : formatSessionError(peer),
  ]
}

/** Formats why a BGP session was lost, followed by the current error. The original cause is usually the one to fix. */
export function formatSessionError(peer: PeerEntry): string {
  const lastDown = peer.lastDown?.reason ?? ''
  const current = (peer.dialBlocker?.message || peer.lastError?.reason) ?? ''
  return lastDown === '' || lastDown === current ? current : `${lastDown}; now: ${current}`
}

/** Formats a BGP peer's endpoint, such as `192.0.2.1`, `[2001:db8::1]:1790`, `eth0` or `192.0.2.1 in VRF red`. */
export function formatPeerEndpoint(peer: PeerEntry): string {
  const { port, vrf } = peer
  const neighbor = getNeighborAddressOrInterface(peer)
  const host = neighbor.includes(':') ? `[${neighbor}]` : neighbor
  const endpoint = port === null || port === BGP_PORT ? neighbor : `${host}:${port}`
  return vrf ? `${endpoint} in VRF ${vrf}` : endpoint
}

function formatBfdState(peer: PeerEntry): string {
  return peer.bfd?.state ?? (peer.bfdProfile ? 'none yet' : '')
}
