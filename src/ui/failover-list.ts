// SPDX-License-Identifier: Apache-2.0
import type { AnnouncerChangeRow, StatusResponse } from '../diagnostics/status-response.ts'
import { formatTime } from '../lib/time-format.ts'
import { createElement, createMutedParagraph, createSvgElement, type DomChild } from './dom.ts'
import { buildSelectionHref, type UiSelection } from './selection.ts'
import { formatCount } from './service-labels.ts'

const MAX_LISTED_FAILOVERS = 60

/**
 * Renders the list of failovers (which node started to announce which Service), newest first. The list is filtered to
 * the selected object if any entries match.
 */
export function renderFailoverList(
  moves: readonly AnnouncerChangeRow[] | null,
  selection: UiSelection,
  { at, services }: StatusResponse,
): readonly DomChild[] {
  if (!moves) return [createMutedParagraph('Events are not available from the API server.')]
  const addressed = new Set(
    services.filter(({ addresses }) => addresses.includes(selection.name)).map((row) => row.service),
  )
  const matching = moves.filter(({ service, node }) => {
    return service === selection.name || node === selection.name || addressed.has(service)
  })
  const shown = matching.length > 0 ? matching : moves
  if (shown.length === 0) return [createMutedParagraph('None in the last hour.')]
  const filterNotice = matching.length > 0 ? `Filtered by ${selection.name}. ` : ''
  const rest =
    shown.length > MAX_LISTED_FAILOVERS
      ? `The latest ${MAX_LISTED_FAILOVERS} of ${formatCount(shown.length, 'change')}.`
      : ''
  return [
    ...(filterNotice || rest ? [createMutedParagraph(`${filterNotice}${rest}`)] : []),
    ...renderTimeline(shown, Date.parse(at)),
    createElement('ol', { class: 'moves' }, ...shown.slice(0, MAX_LISTED_FAILOVERS).map(renderFailoverItem)),
  ]
}

function renderFailoverItem({ at, service, node, protocol }: AnnouncerChangeRow): DomChild {
  return createElement(
    'li',
    {},
    createElement('time', { datetime: at }, formatTime(at)),
    createElement('a', { href: buildSelectionHref('service', service) }, service),
    createElement('span', {}, '→ ', createElement('a', { href: buildSelectionHref('node', node) }, node)),
    createElement('span', { class: 'faint' }, protocol === 'bgp' ? 'BGP' : 'Layer 2'),
  )
}

/** Maximum number of nodes for which the timeline is drawn. It would be unreadable with more. */
const MAX_TIMELINE_NODES = 12
/** Minimum width of a timeline mark, as a fraction of the whole time span. */
const MIN_STROKE_WIDTH = 0.004

/**
 * Renders a timeline with one lane per node that marks when the node started announcing, from the first failover until
 * the time of drawing, above a time axis. For a single Layer 2 Service, it shows how long each node announced it. The
 * failover list conveys the same information as text.
 */
function renderTimeline(moves: readonly AnnouncerChangeRow[], nowMs: number): readonly DomChild[] {
  const nodes = [...new Set(moves.map(({ node }) => node))].toSorted((a, b) =>
    a.localeCompare(b, 'en', { numeric: true }),
  )
  const startMs = Math.min(...moves.map(({ at }) => Date.parse(at)))
  const spanMs = nowMs - startMs
  if (nodes.length < 2 || nodes.length > MAX_TIMELINE_NODES || spanMs <= 0) return []
  const isSingleLayer2Service = new Set(moves.map(({ service }) => service)).size === 1 && moves.every(isLayer2)
  const toFraction = (at: string) => (Date.parse(at) - startMs) / spanMs
  const ticks = [0, 0.5, 1].map((fraction) =>
    createElement(
      'span',
      {},
      formatTime(startMs + fraction * spanMs).slice('YYYY-MM-DD '.length, 'YYYY-MM-DD hh:mm:ss'.length),
    ),
  )
  const axis = renderLane('UTC', createElement('div', { class: 'axis' }, ...ticks))
  const lanes = nodes.map((node) => {
    const strokes = moves.flatMap((move, index) => {
      if (move.node !== node) return []
      const x = Math.min(toFraction(move.at), 1 - MIN_STROKE_WIDTH)
      const next = moves[index - 1] // The list is ordered newest first.
      const end = isSingleLayer2Service ? (next ? toFraction(next.at) : 1) : x
      return createSvgElement('rect', {
        x: String(x),
        y: '0',
        width: String(Math.max(end - x, MIN_STROKE_WIDTH)),
        height: '1',
      })
    })
    const box = { viewBox: '0 0 1 1', preserveAspectRatio: 'none' }
    return renderLane(node, createSvgElement('svg', box, ...strokes))
  })
  return [...lanes, axis]
}

function renderLane(label: string, content: DomChild): DomChild {
  return createElement('div', { class: 'lane', 'aria-hidden': 'true' }, createElement('span', {}, label), content)
}

function isLayer2({ protocol }: AnnouncerChangeRow): boolean {
  return protocol === 'layer2'
}
