// SPDX-License-Identifier: Apache-2.0
import { nextText, type PoolFill, type PoolRow, type StatusDocument } from '../../advice/status-document.ts'
import { type Child, element, faint } from './elements.ts'
import { type AddressesInUse, blocksOf, type CellState, heldAddresses, type PoolCell } from './pool-cells.ts'
import { linkTo } from './selection.ts'

/** Symbol for each cell state, so that states can be distinguished without color. */
const SIGNS: Readonly<Record<CellState, string>> = {
  free: '',
  used: '',
  shared: '+',
  trouble: '✕',
  conflict: '!',
  never: '',
  promised: '·',
}
const LEGEND: readonly (readonly [CellState, string])[] = [
  ['free', 'free'],
  ['used', 'in use'],
  ['shared', 'shared'],
  ['promised', 'reserved or kept'],
  ['trouble', 'not announced or refused'],
  ['conflict', 'in conflict'],
]

/** Renders the address usage grid of every IPAddressPool, preceded by a legend. */
export function poolGrids({ pools, services, conflicts, promised }: StatusDocument): readonly Child[] {
  if (pools.length === 0) return [faint('There is no IPAddressPool in use.')]
  const held = heldAddresses(services, conflicts, promised)
  const legend = LEGEND.map(([state, word]) =>
    element('li', {}, square({ state, title: '', href: null, fill: 1 }), word),
  )
  return [element('ul', { class: 'legend' }, ...legend), ...pools.map((pool) => poolGrid(pool, held))]
}

function poolGrid(pool: PoolRow, held: AddressesInUse): Child {
  const fills = [fillText(pool.ipv4, 'IPv4'), fillText(pool.ipv6, 'IPv6')].filter(Boolean).join(', ')
  const blocks = blocksOf(pool, held).map(({ text, cells }) => {
    const squares = cells.length === 0 ? [element('span', { class: 'faint' }, 'none in use')] : cells.map(square)
    return element(
      'div',
      { class: 'block' },
      element('p', { class: 'number faint' }, text),
      element('div', { class: 'cells' }, ...squares),
    )
  })
  return element(
    'article',
    {},
    element('h3', {}, element('a', { href: linkTo('pool', pool.name) }, pool.name)),
    element('p', { class: 'fill' }, fills, pool.autoAssign ? '' : '; only for Services that name it'),
    ...(nextText(pool) === '' ? [] : [faint(`${nextText(pool).replace('t', 'T')}.`)]),
    ...blocks,
  )
}

function fillText(fill: PoolFill | null, family: string): string {
  if (!fill) return ''
  const used = fill.used.toLocaleString('en')
  return fill.total === null
    ? `${used} ${family} in use`
    : `${used} of ${fill.total.toLocaleString('en')} ${family} in use`
}

/**
 * Renders one grid cell. Free addresses are not links, so that keyboard navigation moves from one Service to the next.
 */
function square({ state, title, href, fill }: PoolCell): Child {
  const isPart = fill > 0 && fill < 1
  const level = element('span', { class: 'level' })
  if (isPart) level.style.height = `${Math.max(12, Math.round(fill * 100))}%`
  const box = { class: `cell ${state}${isPart ? ' part' : ''}`, title: title || null }
  const content = isPart ? [level] : [SIGNS[state]]
  if (href === null) return element('span', { ...box, 'aria-hidden': 'true' }, ...content)
  return element('a', { ...box, href, 'aria-label': title }, ...content)
}
