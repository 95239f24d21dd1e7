// SPDX-License-Identifier: Apache-2.0
import { isServiceUnhealthy, PROBE_RESULT_LABELS, type ServiceStatusRow } from '../diagnostics/status-response.ts'
import { createElement, type DomChild } from './dom.ts'
import { buildSelectionHref } from './selection.ts'
import { formatCodeTitle, getServiceStateLabel, listServiceNodes, SERVICE_STATE_LABELS } from './service-labels.ts'

/** More nodes are only counted. The topology shows them. */
const MAX_NAMED_NODES = 3

/**
 * Renders the items of the web UI's Service list, with a link per Service. The cause of a problem is shown only once,
 * in the cluster overview panel.
 */
export function renderServiceList(rows: readonly ServiceStatusRow[]): readonly DomChild[] {
  return rows.map((row) => createElement('li', {}, renderServiceLink(row)))
}

/** Renders the row of a Service: a mark for its state, its name, its addresses, its nodes and its problem. */
function renderServiceLink(row: ServiceStatusRow): DomChild {
  const { service, state, addresses, balancingTargets, code, check: probeResult } = row

  // An announced Service whose probe has not confirmed it gets the neutral mark of a waiting Service.
  const isUnverified = state === 'Announced' && probeResult !== undefined && probeResult !== 'ok'
  const { label, mark, tone } = isUnverified
    ? { ...SERVICE_STATE_LABELS.Assigned, label: PROBE_RESULT_LABELS[probeResult] }
    : getServiceStateLabel(row)

  const nodes = balancingTargets ?? listServiceNodes(row)
  const nodeText = nodes.length > MAX_NAMED_NODES ? `${nodes.length} nodes` : nodes.join(', ')
  const announcerText = balancingTargets ? `balanced on ${nodeText}` : nodeText

  const problem = code === null ? label : `${label} · ${formatCodeTitle(code)}`
  const progress = isUnverified ? `${announcerText}, ${label}` : announcerText || label
  const isUnhealthy = isServiceUnhealthy(row)
  const who = createElement('span', { class: 'who' }, isUnhealthy ? announcerText : progress)
  const why = isUnhealthy ? createElement('span', { class: 'why' }, problem) : ''

  const nameStart = service.indexOf('/') + 1
  const namespacePrefix = createElement('span', { class: 'faint' }, service.slice(0, nameStart))
  const addressElements = addresses.map((address) => createElement('span', { class: 'number' }, address))
  return createElement(
    'a',
    { href: buildSelectionHref('service', service), class: `row ${tone}` },
    createElement('span', { class: 'mark', 'aria-hidden': 'true' }, mark),
    createElement('span', { class: 'name' }, namespacePrefix, service.slice(nameStart)),
    createElement('span', { class: 'where' }, ...addressElements, who, why),
  )
}
