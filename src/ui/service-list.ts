// SPDX-License-Identifier: Apache-2.0
import { isServiceUnhealthy, PROBE_RESULT_LABELS, type ServiceStatusRow } from '../diagnostics/status-response.ts'
import { createElement, type DomChild } from './dom.ts'
import { buildSelectionHref } from './selection.ts'
import { SERVICE_STATE_LABELS } from './service-labels.ts'

/**
 * Renders one item of the web UI's Service list, with a link per Service. The cause of a problem is shown only once, in
 * the cluster overview panel.
 */
export function renderServiceList(rows: readonly ServiceStatusRow[]): readonly DomChild[] {
  return rows.map((row) => createElement('li', {}, renderServiceLink(row)))
}

function renderServiceLink(row: ServiceStatusRow): DomChild {
  const { service, state, addresses, announcers, code, check } = row
  const isUnverified = state === 'Announced' && check !== undefined && check !== 'ok'
  const { label, mark, tone } = isUnverified
    ? { ...SERVICE_STATE_LABELS.Assigned, label: PROBE_RESULT_LABELS[check] }
    : SERVICE_STATE_LABELS[state]
  const slash = service.indexOf('/') + 1
  const nodes = [...new Set(announcers?.map(({ node }) => node))]
  const announcerText = nodes.length > 2 ? `${nodes.length} nodes` : nodes.join(', ')
  const isBad = isServiceUnhealthy(row)
  const problem = code === null ? label : `${label} (${code})`
  const progress = isUnverified ? `${announcerText}, ${label}` : announcerText || label
  return createElement(
    'a',
    { href: buildSelectionHref('service', service), class: `row ${tone}` },
    createElement('span', { class: 'mark', 'aria-hidden': 'true' }, mark),
    createElement(
      'span',
      { class: 'name' },
      createElement('span', { class: 'faint' }, service.slice(0, slash)),
      service.slice(slash),
    ),
    createElement('span', { class: 'number' }, addresses.join(' ')),
    createElement('span', { class: isBad ? 'why' : 'who' }, isBad ? problem : progress),
  )
}
