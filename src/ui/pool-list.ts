// SPDX-License-Identifier: Apache-2.0

import { formatNextFreeAddresses, formatPoolUtilization, type PoolUtilization } from '../diagnostics/status-response.ts'
import { capitalize } from '../lib/sentences.ts'
import { createElement, createFold, createMutedParagraph, type DomChild } from './dom.ts'
import type { PoolAddresses, UsedAddress } from './pool-addresses.ts'
import { buildSelectionHref } from './selection.ts'
import { formatCount } from './service-labels.ts'

/** Further addresses of a pool are folded. */
const MAX_VISIBLE_ADDRESSES = 24

/** Renders every IPAddressPool with a usage bar for each IP family, and with its used addresses. */
export function renderPoolList(pools: readonly PoolAddresses[]): readonly DomChild[] {
  if (pools.length === 0) return [createMutedParagraph('No IPAddressPool is in use.')]
  return pools.map(renderPool)
}

function renderPool({ pool, used, waitingCount }: PoolAddresses): DomChild {
  const notes = [
    formatNextFreeAddresses(pool),
    pool.autoAssign ? '' : 'a Service gets an address from this pool only by requesting the pool or the address',
    pool.gateways ? `replies to clients are sent through ${pool.gateways.join(', ')}` : '',
  ]
  const sentences = notes.flatMap((note) => (note ? `${capitalize(note)}.` : []))

  const folded = used.slice(MAX_VISIBLE_ADDRESSES)

  return createElement(
    'article',
    {},
    createElement('h3', {}, createElement('a', { href: buildSelectionHref('pool', pool.name) }, pool.name)),
    createElement('span', { class: 'number faint' }, pool.addresses.join(', ')),
    renderUsageBar(pool.ipv4, 'IPv4'),
    renderUsageBar(pool.ipv6, 'IPv6'),
    waitingCount > 0
      ? createElement('p', { class: 'bad' }, `✕ ${formatCount(waitingCount, 'Service')} waiting for an address`)
      : '',
    renderAddresses(used.slice(0, MAX_VISIBLE_ADDRESSES)),
    folded.length > 0 ? createFold(`${folded.length} more`, [renderAddresses(folded)], pool.name) : '',
    createMutedParagraph(sentences.join(' ')),
  )
}

function renderUsageBar(usage: PoolUtilization | null, family: string): DomChild {
  if (!usage) return ''

  const { used, total, unavailable = 0 } = usage
  // The total is null if the pool is too large to count, and the fraction is then 0.
  const fraction = (used + unavailable) / (total ?? Number.POSITIVE_INFINITY)
  const level = createElement('span', { class: fraction >= 1 ? 'full' : null })
  // A few addresses of a large pool must still look different from none.
  level.style.width = used + unavailable > 0 ? `max(3px, ${100 * fraction}%)` : '0'

  const bar = createElement('span', { class: 'bar' }, level)
  return createElement('p', { class: 'usage' }, bar, formatPoolUtilization(usage, family))
}

function renderAddresses(used: readonly UsedAddress[]): DomChild {
  const links = used.map(({ address, label, isFaulty, users, href }) =>
    createElement('a', { href, class: isFaulty ? 'bad' : null }, `${address} ${users}${label && ` (${label})`}`),
  )
  return createElement('p', { class: 'addresses number' }, ...links)
}
