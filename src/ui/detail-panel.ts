// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the web UI's detail panel, which shows the `explain` response for the selected object, or a cluster overview.
 */

import { buildFact, type ExplainResponse, type ExplainStep } from '../diagnostics/explain-response.ts'
import {
  formatDataPathSummary,
  formatForwardingSummary,
  formatL2ProbeSummary,
  formatServiceNotes,
  isServiceUnhealthy,
  type ServiceStatusRow,
  type StatusResponse,
} from '../diagnostics/status-response.ts'
import type { CodeDocs, UiStatusResponse } from '../diagnostics/ui-status-response.ts'
import { capitalize, endSentence } from '../lib/sentences.ts'
import { formatTime } from '../lib/time-format.ts'
import { formatList } from '../model/message-format.ts'
import { createElement, createFold, createMutedParagraph, type DomChild } from './dom.ts'
import { renderProblemList } from './problem-list.ts'
import { buildSelectionHref } from './selection.ts'
import { listServiceNodes } from './service-labels.ts'
import { renderServiceList } from './service-list.ts'

const MARKS = { good: '✓', bad: '✕', plain: '·' } as const
const MAX_LINKS_PER_KIND = 6

/**
 * Renders an `explain` response in the detail panel: the result, related findings, suggested fix, incidents,
 * reasoning and history. `rows` are the Services of the object, of which the response lists only a few.
 */
export function renderExplanationPanel(
  response: ExplainResponse,
  rows: readonly ServiceStatusRow[],
  { codeDocs, incidentList }: Readonly<{ codeDocs: CodeDocs; incidentList: readonly DomChild[] }>,
): readonly DomChild[] {
  const { summary, headline = summary, isUnhealthy, code, since, steps, findings, remediation, history } = response
  const historyFacts = history.map(({ at, message }) => buildFact('note', message, formatTime(at)))
  const limits = steps.filter(({ isLimit }) => isLimit).flatMap(({ facts }) => facts.map(({ text }) => text))
  // For a healthy Service, `since` is the age of its address, and not that of the announcement in the headline.
  const showsSince = since !== null && isUnhealthy && code !== null

  // Only the headline of a healthy Service names its announcers.
  const isServiceSelected = response.kind === 'service'
  const announcers = isServiceSelected ? rows.filter(isServiceUnhealthy).flatMap((row) => row.announcers ?? []) : []
  const nodes = [...new Set(announcers.map(({ node }) => node))]
  const announcerText = nodes.length > 0 ? ` Announced by ${formatList(nodes)}.` : ''

  return [
    createElement('p', { class: 'verdict' }, endSentence(capitalize(headline)), announcerText),
    isServiceSelected ? renderNeighborLinks(rows) : '',
    showsSince ? createMutedParagraph(`Since ${formatTime(since)}`) : '',
    ...renderProblemList(findings, codeDocs, { remediation, isServiceSelected }),
    ...incidentList,
    ...steps.filter(({ isLimit }) => !isLimit).flatMap(renderStep),
    rows.length > 1
      ? createFold(`All ${rows.length} Services`, [createElement('ul', {}, ...renderServiceList(rows))], 'rows')
      : '',
    ...renderLimits(limits),
    ...(historyFacts.length > 0 ? renderStep({ title: 'History', facts: historyFacts }) : []),
  ]
}

/** Links to the pools and the nodes of a Service. */
function renderNeighborLinks([row]: readonly ServiceStatusRow[]): DomChild {
  if (!row) return ''

  const pools = row.pool === null ? (row.awaitedPools ?? []) : [row.pool]
  const links = Object.entries({ pool: pools, node: listServiceNodes(row) }).flatMap(([kind, names]) =>
    names
      .slice(0, MAX_LINKS_PER_KIND)
      .map((name) => createElement('a', { href: buildSelectionHref(kind, name) }, `${capitalize(kind)} ${name}`)),
  )
  return createElement('p', { class: 'links' }, ...links)
}

function renderLimits(limits: readonly string[]): readonly DomChild[] {
  if (limits.length === 0) return []

  const items = limits.map((text) => createMutedParagraph(endSentence(capitalize(text))))
  return [createFold('What these checks cannot see', items)]
}

function getTone(ok: boolean | null): keyof typeof MARKS {
  if (ok === null) return 'plain'
  return ok ? 'good' : 'bad'
}

function renderStep({ title, facts }: ExplainStep): readonly DomChild[] {
  const items = facts.map(({ ok, subject, text }) => {
    const tone = getTone(ok)
    const name = subject === '' ? [] : [createElement('b', {}, subject), ' ']
    return createElement(
      'li',
      { class: tone },
      createElement('span', { class: 'mark' }, MARKS[tone]),
      createElement('span', {}, ...name, text),
    )
  })
  return [createElement('h3', {}, title), createElement('ul', { class: 'facts' }, ...items)]
}

/**
 * Selects the data that the cluster overview shows. The overview is rendered from this data alone, and is redrawn when
 * the data changes. It therefore cannot show a field whose change would go unnoticed.
 */
export function pickClusterPanelData(status: UiStatusResponse) {
  const {
    findings,
    unchecked,
    notChecked = [],
    limits = [],
    staleConfig,
    configured,
    leader,
    version,
    codeDocs,
  } = status

  const notes = [...formatServiceNotes(status.services)]
  // Without a leader, the pool of the Helm value `addresses` may still be to come.
  const needsPool = status.pools.length === 0 && configured && status.isLeader && !status.unreadable?.Configuration
  if (needsPool) notes.push('There is no pool, so no Service gets an address. Create an IPAddressPool.')

  const steps = listSummarySteps(status)
  return { findings, unchecked, notChecked, limits, staleConfig, configured, leader, version, codeDocs, notes, steps }
}

function renderNotes(title: string, notes: readonly string[]): readonly DomChild[] {
  return notes.length === 0 ? [] : renderStep({ title, facts: notes.map((note) => buildFact('note', note)) })
}

function buildStep(title: string, summary: string): ExplainStep {
  return { title, facts: [buildFact('note', summary)] }
}

/** Returns a step for each of the probes and features that are in use. */
function listSummarySteps({
  l2Probe,
  dataPath,
  connectionForwarding,
  globalServices,
}: StatusResponse): readonly ExplainStep[] {
  const shared = (globalServices ?? []).map(({ service, traffic, message }) => {
    const servedBy = traffic === '' ? 'no cluster is known to serve it' : `served by ${traffic}`
    return buildFact('note', [servedBy, message].filter(Boolean).join(': '), service)
  })

  const steps: ExplainStep[] = []
  if (l2Probe) steps.push(buildStep('Layer 2 addresses', formatL2ProbeSummary(l2Probe)))
  if (dataPath) steps.push(buildStep('TCP probes of the Services', formatDataPathSummary(dataPath)))
  if (connectionForwarding) steps.push(buildStep('Open connections', formatForwardingSummary(connectionForwarding)))
  if (shared.length > 0) steps.push({ title: 'Services shared with other clusters', facts: shared })
  return steps
}

/**
 * Renders the cluster overview in the detail panel: the findings, with each cause listed once, and any configuration
 * that is not applied.
 */
export function renderClusterPanel(data: ReturnType<typeof pickClusterPanelData>): readonly DomChild[] {
  const { findings, unchecked, staleConfig, configured, leader, version } = data
  const errors = staleConfig.map(({ message }) => endSentence(capitalize(message)))
  if (!configured) errors.unshift('There are no valid pools, so no Service gets an address.')
  const leaderText = leader === null ? 'No leading controller is known' : `The leading controller is ${leader}`

  return [
    ...errors.map((error) => createElement('p', { class: 'verdict bad' }, error)),
    ...renderProblemList(findings, data.codeDocs),
    ...renderNotes('Why some checks could not run', unchecked),
    ...data.steps.flatMap(renderStep),
    ...renderNotes('Notes', data.notes),
    ...renderNotes('Not checked', data.notChecked),
    ...renderLimits(data.limits),
    createMutedParagraph('Select a Service, address, pool, router or node to see its details.'),
    createMutedParagraph(`Version ${version}. ${leaderText}.`),
  ]
}
