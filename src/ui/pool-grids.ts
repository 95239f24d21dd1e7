// SPDX-License-Identifier: Apache-2.0
import {
  formatNextFreeAddresses,
  type PoolStatusRow,
  type PoolUtilization,
  type StatusResponse,
} from '../diagnostics/status-response.ts'
import { createElement, createMutedParagraph, type DomChild } from './dom.ts'
import {
  type AddressesInUse,
  buildPoolBlocks,
  indexUsedAddresses,
  type PoolCell,
  type PoolCellState,
} from './pool-cells.ts'
import { buildSelectionHref } from './selection.ts'
import { capitalize } from './service-labels.ts'

/** Symbol for each cell state, so that states can be distinguished without color. */
const CELL_SYMBOLS: Readonly<Record<PoolCellState, string>> = {
  free: '',
  used: '',
  shared: '+',
  unhealthy: '✕',
  conflict: '!',
  never: '',
  reserved: '·',
}
/** Keeps a range with a single used address visibly different from a free one. */
const MIN_LEVEL_PERCENT = 12

const LEGEND: readonly (readonly [PoolCellState, string])[] = [
  ['free', 'free'],
  ['used', 'in use'],
  ['shared', 'shared'],
  ['reserved', 'reserved or retained'],
  ['unhealthy', 'not announced or rejected'],
  ['conflict', 'in conflict'],
]

/** Renders the address usage grid of every IPAddressPool, preceded by a legend. */
export function renderPoolGrids({ pools, services, conflicts, reservations }: StatusResponse): readonly DomChild[] {
  if (pools.length === 0) return [createMutedParagraph('There is no IPAddressPool in use.')]
  const used = indexUsedAddresses(services, conflicts, reservations)
  const legend = LEGEND.map(([state, label]) =>
    createElement('li', {}, renderCell({ state, title: '', href: null, fill: 1 }), label),
  )
  return [createElement('ul', { class: 'legend' }, ...legend), ...pools.map((pool) => renderPoolGrid(pool, used))]
}

function renderPoolGrid(pool: PoolStatusRow, used: AddressesInUse): DomChild {
  const usage = [formatUsage(pool.ipv4, 'IPv4'), formatUsage(pool.ipv6, 'IPv6')].filter(Boolean).join(', ')
  const nextFree = formatNextFreeAddresses(pool)
  const blocks = buildPoolBlocks(pool, used).map(({ text, cells }) => {
    const squares =
      cells.length === 0 ? [createElement('span', { class: 'faint' }, 'none in use')] : cells.map(renderCell)
    return createElement(
      'div',
      { class: 'block' },
      createElement('p', { class: 'number faint' }, text),
      createElement('div', { class: 'cells' }, ...squares),
    )
  })
  return createElement(
    'article',
    {},
    createElement('h3', {}, createElement('a', { href: buildSelectionHref('pool', pool.name) }, pool.name)),
    createElement('p', { class: 'fill' }, usage, pool.autoAssign ? '' : '; only for Services that request it'),
    ...(nextFree === '' ? [] : [createMutedParagraph(`${capitalize(nextFree)}.`)]),
    ...(pool.gateways ? [createMutedParagraph(`Gateways for replies: ${pool.gateways.join(', ')}.`)] : []),
    ...blocks,
  )
}

function formatUsage(fill: PoolUtilization | null, family: string): string {
  if (!fill) return ''
  const usedCount = fill.used.toLocaleString('en')
  return fill.total === null
    ? `${usedCount} ${family} in use`
    : `${usedCount} of ${fill.total.toLocaleString('en')} ${family} in use`
}

/**
 * Renders one grid cell. Free addresses are not links, so that keyboard navigation moves from one Service to the next.
 */
function renderCell({ state, title, href, fill }: PoolCell): DomChild {
  const isPartial = fill > 0 && fill < 1
  const level = createElement('span', { class: 'level' })
  if (isPartial) level.style.height = `${Math.max(MIN_LEVEL_PERCENT, Math.round(fill * 100))}%`
  const box = { class: `cell ${state}${isPartial ? ' part' : ''}`, title: title || null }
  const content = isPartial ? [level] : [CELL_SYMBOLS[state]]
  if (href === null) return createElement('span', { ...box, 'aria-hidden': 'true' }, ...content)
  return createElement('a', { ...box, href, 'aria-label': title }, ...content)
}
