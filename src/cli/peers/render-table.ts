// SPDX-License-Identifier: Apache-2.0
/** Renders the table of a node's BGP peers for `metallb peers`. */

import { sanitizeForTerminal, type TableRow } from '../../lib/text-table.ts'
import { formatApproximateAge } from '../../lib/time-format.ts'
import { getNestedField, getNestedList, getNestedString } from '../../lib/unstructured.ts'
import { formatTableSection } from '../table.ts'
import { getNeighborAddressOrInterface, getPeerAsn, getScalarText, isEstablished } from './daemon-response.ts'

const HEADERS = ['PEER', 'ADDRESS', 'AS', 'STATE', 'AGE', 'ROUTES', 'BFD', 'LAST ERROR']
const BGP_PORT = '179'

/**
 * Renders the table of BGP peers, followed by session warnings and the number of suppressed routes. `nowMs` is the
 * wall-clock time on the daemon's host.
 */
export function renderPeersTable(response: unknown, nowMs: number, detailsCommand = 'metallb peers NAME'): string {
  const peers = getNestedList(response, 'peers')
  const title = `BGP PEERS OF ${getNestedString(response, 'node') || 'THIS NODE'}`
  const rows = peers.map((peer) => buildPeerRow(peer, nowMs))
  const table =
    formatTableSection(title, HEADERS, rows) +
    peers.map(formatWarnings).join('') +
    formatLine(getNestedString(response, 'conflictCheckFailure'))
  const suppressedCount = getNestedList(response, 'suppressedRoutes').length
  if (suppressedCount === 0) return table
  const subject = suppressedCount === 1 ? '1 route is' : `${suppressedCount} routes are`
  return `${table}${subject} suppressed; run "${detailsCommand}" for details.\n`
}

/**
 * Formats the warnings for one peer. The conflict of a session that is down is omitted, because its table row already
 * shows it.
 */
function formatWarnings(peer: unknown): string {
  const conflict = isEstablished(peer) ? getNestedString(peer, 'conflict') : ''
  const warnings = [getNestedString(peer, 'limits'), conflict, getNestedString(peer, 'bfd', 'portMismatch')]
  return warnings.map((warning) => warning && formatLine(`${getNestedString(peer, 'name')}: ${warning}`)).join('')
}

function formatLine(text: string): string {
  return text && `${sanitizeForTerminal(`${text}.`)}\n`
}

function buildPeerRow(peer: unknown, nowMs: number): TableRow {
  const up = isEstablished(peer)
  return [
    getNestedString(peer, 'name'),
    formatPeerEndpoint(peer),
    getPeerAsn(peer),
    getNestedString(peer, 'dialBlocker', 'reason') || getNestedString(peer, 'state'),
    formatApproximateAge(getNestedString(peer, 'since'), nowMs),
    up ? getScalarText(peer, 'routes', 'sent') : '-',
    formatBfdState(peer),
    up ? '' : formatSessionError(peer),
  ]
}

/** Formats why a BGP session was lost, followed by the current error. The original cause is usually the one to fix. */
export function formatSessionError(peer: unknown): string {
  const lastDown = getNestedString(peer, 'lastDown', 'reason')
  const current = getNestedString(peer, 'dialBlocker', 'message') || getNestedString(peer, 'lastError', 'reason')
  return lastDown === '' || lastDown === current ? current : `${lastDown}; now: ${current}`
}

/** Formats a BGP peer's endpoint, such as `192.0.2.1`, `[2001:db8::1]:1790`, `eth0` or `192.0.2.1 in VRF red`. */
export function formatPeerEndpoint(peer: unknown): string {
  const [neighbor, port, vrf] = [
    getNeighborAddressOrInterface(peer),
    getScalarText(peer, 'port'),
    getNestedString(peer, 'vrf'),
  ]
  const host = neighbor.includes(':') ? `[${neighbor}]` : neighbor
  const endpoint = port === '' || port === BGP_PORT ? neighbor : `${host}:${port}`
  return vrf === '' ? endpoint : `${endpoint} in VRF ${vrf}`
}

function formatBfdState(peer: unknown): string {
  if (getNestedField(peer, 'bfd') === null || getNestedField(peer, 'bfd') === undefined)
    return getNestedString(peer, 'bfdProfile') && 'none yet'
  return getNestedString(peer, 'bfd', 'state')
}
