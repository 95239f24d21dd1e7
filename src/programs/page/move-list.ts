// SPDX-License-Identifier: Apache-2.0
import type { MoveRow, StatusDocument } from '../../advice/status-document.ts'
import { type Child, element, faint, shape } from './elements.ts'
import { linkTo, type Selection } from './selection.ts'
import { count } from './service-words.ts'

const MOST = 60

/**
 * Renders the list of failovers (which node started to announce which Service), newest first. The list is filtered to
 * the selected object if any entries match.
 */
export function moveList(
  moves: readonly MoveRow[] | null,
  selection: Selection,
  { at, services }: StatusDocument,
): readonly Child[] {
  if (!moves) return [faint('The API server does not say.')]
  const addressed = new Set(
    services.filter(({ addresses }) => addresses.includes(selection.name)).map((row) => row.service),
  )
  const own = moves.filter(({ service, node }) => {
    return service === selection.name || node === selection.name || addressed.has(service)
  })
  const shown = own.length > 0 ? own : moves
  if (shown.length === 0) return [faint('None in the last hour.')]
  const about = own.length > 0 ? `Those of ${selection.name}. ` : ''
  const rest = shown.length > MOST ? `The latest ${MOST} of ${count(shown.length, 'change')}.` : ''
  return [
    ...(about || rest ? [faint(`${about}${rest}`)] : []),
    ...moveTimeline(shown, Date.parse(at)),
    element('ol', { class: 'moves' }, ...shown.slice(0, MOST).map(moveItem)),
  ]
}

function moveItem({ at, service, node, protocol }: MoveRow): Child {
  return element(
    'li',
    {},
    element('time', { datetime: at }, timeText(at)),
    element('a', { href: linkTo('service', service) }, service),
    element('span', {}, '→ ', element('a', { href: linkTo('node', node) }, node)),
    element('span', { class: 'faint' }, protocol === 'bgp' ? 'BGP' : 'Layer 2'),
  )
}

/** Formats an ISO 8601 timestamp as the local time of day, including the date if it is not today. */
export function timeText(iso: string): string {
  const time = new Date(iso)
  const text = time.toLocaleTimeString('en-GB')
  return time.toDateString() === new Date().toDateString() ? text : `${time.toLocaleDateString('en-CA')} ${text}`
}

/** Maximum number of nodes for which the timeline is drawn. It would be unreadable with more. */
const MOST_NODES = 12
/** Minimum width of a timeline mark, as a fraction of the whole time span. */
const STROKE = 0.004

/**
 * Renders a timeline with one lane per node that marks when the node started announcing, from the first failover until
 * now. For a single Layer 2 Service, it shows how long each node announced it. The failover list conveys the same
 * information as text.
 */
function moveTimeline(moves: readonly MoveRow[], nowMs: number): readonly Child[] {
  const nodes = [...new Set(moves.map(({ node }) => node))].toSorted((a, b) =>
    a.localeCompare(b, 'en', { numeric: true }),
  )
  const startMs = Math.min(...moves.map(({ at }) => Date.parse(at)))
  const spanMs = nowMs - startMs
  if (nodes.length < 2 || nodes.length > MOST_NODES || spanMs <= 0) return []
  const isOne = new Set(moves.map(({ service }) => service)).size === 1 && moves.every(isLayer2)
  const partAt = (at: string) => (Date.parse(at) - startMs) / spanMs
  return nodes.map((node) => {
    const strokes = moves.flatMap((move, index) => {
      if (move.node !== node) return []
      const x = Math.min(partAt(move.at), 1 - STROKE)
      const next = moves[index - 1] // The list is ordered newest first.
      const end = isOne ? (next ? partAt(next.at) : 1) : x
      return shape('rect', { x: String(x), y: '0', width: String(Math.max(end - x, STROKE)), height: '1' })
    })
    const box = { viewBox: '0 0 1 1', preserveAspectRatio: 'none' }
    return element(
      'div',
      { class: 'lane', 'aria-hidden': 'true' },
      element('span', {}, node),
      shape('svg', box, ...strokes),
    )
  })
}

function isLayer2({ protocol }: MoveRow): boolean {
  return protocol === 'layer2'
}
