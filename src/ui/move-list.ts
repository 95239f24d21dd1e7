// SPDX-License-Identifier: Apache-2.0
import type { ServiceStatusRow } from '../diagnostics/status-response.ts'
import { describeCauseAndGap } from '../findings/address-move-text.ts'
import type { AnnouncerChangeRow } from '../findings/node-assigned-event.ts'
import { formatTime } from '../lib/time-format.ts'
import { createElement, createMutedParagraph, type DomChild } from './dom.ts'
import { buildSelectionHref, type UiSelection } from './selection.ts'

const MAX_LISTED_MOVES = 60
const MAX_RECENT_MOVES = 3
const RECENT_MOVE_AGE_MS = 600_000

/**
 * Renders the moves of Layer 2 Services, newest first. If a Service, an address or a node is selected, only its moves
 * are listed. The list is built from Events, which can be lost and which expire.
 */
export function renderMoveList(
  moves: readonly AnnouncerChangeRow[] | null,
  { kind, name }: UiSelection,
  services: readonly ServiceStatusRow[],
): readonly DomChild[] {
  if (!moves) {
    return [createMutedParagraph('It is unknown which Services moved between nodes, because Events could not be read.')]
  }

  // The selected name is that of a Service, an address or a node, and is tried as each of them. An address stands for
  // the Services that use it.
  const isFiltered = ['service', 'address', 'node'].includes(kind)
  const addressUsers = services.filter((row) => row.addresses.includes(name)).map((row) => row.service)
  const serviceNames = new Set([name, ...addressUsers])
  const matching = moves.filter(
    ({ service, node, from }) => !isFiltered || serviceNames.has(service) || node === name || from === name,
  )

  const scope = isFiltered ? ` for ${name}` : ''
  if (matching.length === 0) return [createMutedParagraph(`No recent Event reports a move${scope}.`)]

  return [
    createMutedParagraph(
      `The list of Layer 2 moves${scope} is read from Events, so it may be incomplete. A Service's details show its last move even after the Event has expired.`,
    ),
    createElement('ol', { class: 'moves' }, ...matching.slice(0, MAX_LISTED_MOVES).map(renderMove)),
  ]
}

/** Returns the moves of the ten minutes before the time `at`, in their original order. */
export function listRecentMoves(moves: readonly AnnouncerChangeRow[], at: string): readonly AnnouncerChangeRow[] {
  // The clock of a node may be ahead.
  return moves.filter((move) => Math.abs(Date.parse(at) - Date.parse(move.time)) < RECENT_MOVE_AGE_MS)
}

/** Renders the first few moves for the page's header, where a failover is visible without scrolling. */
export function renderRecentMoves(moves: readonly AnnouncerChangeRow[]): readonly DomChild[] {
  if (moves.length === 0) return []

  const shown = moves.slice(0, MAX_RECENT_MOVES)
  const title = shown.length < moves.length ? `Latest ${shown.length} of ${moves.length} recent moves` : 'Recent moves'
  return [createElement('h2', {}, title), createElement('ol', {}, ...shown.map(renderMove))]
}

function renderMove(move: AnnouncerChangeRow): DomChild {
  const { time, service, node } = move
  return createElement(
    'li',
    {},
    createElement('time', { datetime: time }, formatTime(time)),
    createElement(
      'span',
      {},
      createElement('a', { href: buildSelectionHref('service', service) }, service),
      ' → ',
      createElement('a', { href: buildSelectionHref('node', node) }, node),
      createElement('span', { class: 'faint' }, ` because ${describeCauseAndGap(move)}`),
    ),
  )
}
