// SPDX-License-Identifier: Apache-2.0
import { CHECK_WORDS, isTrouble, type ServiceRow } from '../../advice/status-document.ts'
import { type Child, element } from './elements.ts'
import { linkTo } from './selection.ts'
import { STATES } from './service-words.ts'

/**
 * Renders one list item with a link per Service. The cause of a problem is shown only once, in the cluster overview
 * panel.
 */
export function serviceList(rows: readonly ServiceRow[]): readonly Child[] {
  return rows.map((row) => element('li', {}, serviceLink(row)))
}

function serviceLink(row: ServiceRow): Child {
  const { service, state, addresses, announcers, code, check } = row
  const isUnseen = state === 'announced' && check !== undefined && check !== 'seen'
  const { word, mark, tone } = isUnseen ? { ...STATES.assigned, word: CHECK_WORDS[check] } : STATES[state]
  const slash = service.indexOf('/') + 1
  const nodes = [...new Set(announcers?.map(({ node }) => node))]
  const who = nodes.length > 2 ? `${nodes.length} nodes` : nodes.join(', ')
  const isBad = isTrouble(row)
  return element(
    'a',
    { href: linkTo('service', service), class: `row ${tone}` },
    element('span', { class: 'mark', 'aria-hidden': 'true' }, mark),
    element(
      'span',
      { class: 'name' },
      element('span', { class: 'faint' }, service.slice(0, slash)),
      service.slice(slash),
    ),
    element('span', { class: 'number' }, addresses.join(' ')),
    element(
      'span',
      { class: isBad ? 'why' : 'who' },
      isBad ? `${word}${code === null ? '' : ` (${code})`}` : isUnseen ? `${who}, ${word}` : who || word,
    ),
  )
}
