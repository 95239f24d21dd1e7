// SPDX-License-Identifier: Apache-2.0
/** Renders the history of incidents in the web UI: the last failure, the timeline, lists, and the panel of an incident. */
import type { StoredHistory } from '../diagnostics/cluster-facts.ts'
import type { AffectedService, Incident } from '../findings/incident-history.ts'
import {
  concernsNode,
  describeDropped,
  describeDuration,
  describeEffect,
  describeImpact,
  describeIncident,
  MARK_DEAD_NODE_PODS_ADVICE,
  measureGapMs,
} from '../findings/incident-text.ts'
import { endSentence } from '../lib/sentences.ts'
import { formatApproximateAge, formatTime } from '../lib/time-format.ts'
import { createElement, createFold, createMutedParagraph, type DomChild } from './dom.ts'
import { buildSelectionHref, type UiSelection } from './selection.ts'
import { formatCount } from './service-labels.ts'
import { findIncidentRow, sortByKind, type Timeline, type TimelineRow, type TimelineSpan } from './timeline.ts'

const KIND_LABELS = {
  failure: { mark: '✕', label: 'Failure' },
  workload: { mark: '!', label: "The Service's own Pods" },
  planned: { mark: '○', label: 'Planned' },
}
/** Further items of a list are folded. */
const MAX_VISIBLE_INCIDENTS = 3
const MAX_VISIBLE_SERVICES = 20

/** Describes an incident. Its cause, with which the text begins, links to its panel. */
function renderSummary(incident: Incident, nowMs: number): DomChild {
  const { id, message } = incident
  const link = createElement('a', { href: buildSelectionHref('incident', id) }, message)
  return createElement('span', {}, link, describeIncident(incident, nowMs).slice(message.length))
}

/** Renders the line of the page's header about the last failure. */
export function renderLastFailure(failure: Incident, nowMs: number): readonly DomChild[] {
  const title = `Last failure, ${formatApproximateAge(failure.start, nowMs)} ago: `
  return [createElement('b', {}, title), renderSummary(failure, nowMs)]
}

/** Renders the rows of the timeline, its axis and legend, and what the history lacks. */
export function renderTimeline({ fromMs, rows }: Timeline, history: StoredHistory, nowMs: number): readonly DomChild[] {
  const { since, damagedLines } = history
  const caveats = [
    since && Date.parse(since) > fromMs ? `The recording began at ${formatTime(since)}.` : null,
    describeDropped(history, fromMs),
    damagedLines > 0 ? `${formatCount(damagedLines, 'damaged record')} could not be read.` : null,
  ].filter(Boolean)
  if (rows.every(({ marks }) => marks.length === 0)) {
    return [createMutedParagraph(['No incident is recorded for this period.', ...caveats].join(' '))]
  }

  const times = [fromMs, nowMs].map((ms) => createElement('span', {}, formatTime(ms).replace(/:\d\d /, ' ')))
  const legend = Object.values(KIND_LABELS).map(({ mark, label }) => createElement('span', {}, `${mark} ${label}`))
  return [
    createElement('ul', {}, ...rows.map((row) => renderRow(row, nowMs))),
    createElement('p', { class: 'axis faint' }, ...times),
    createElement('p', { class: 'legend faint' }, ...legend),
    createMutedParagraph(caveats.join(' ')),
  ]
}

function renderRow({ title, href, marks, bars }: TimelineRow, nowMs: number): DomChild {
  const barElements = bars.map((bar) => place(createElement('i', { class: bar.incident.kind }), bar))
  const markElements = marks.map((mark) => {
    const { incident, incidents } = mark
    const others = incidents.length > 1 ? `, and ${formatCount(incidents.length - 1, 'other incident')}` : ''
    const text = `${formatTime(incident.start)}: ${describeIncident(incident, nowMs)}${others}`
    const attributes = {
      href: buildSelectionHref('incident', incident.id),
      class: others ? `${incident.kind} several` : incident.kind,
      title: text,
      'aria-label': text,
    }
    return place(createElement('a', attributes, KIND_LABELS[incident.kind].mark), mark)
  })

  const track = createElement('span', { class: 'track' }, ...barElements, ...markElements)
  return createElement('li', {}, createElement(href ? 'a' : 'span', { href }, title), track)
}

function place(element: HTMLElement, { left, width }: TimelineSpan): HTMLElement {
  Object.assign(element.style, { left: `${100 * left}%`, width: `${100 * width}%` })
  return element
}

/** Returns the selected incident, or those of the selected Service, node or BGPPeer. */
export function findIncidents(incidents: readonly Incident[], { kind, name }: UiSelection): readonly Incident[] {
  if (kind === 'incident') return incidents.filter(({ id }) => id === name)
  if (kind === 'service') return incidents.filter(({ services }) => services.some((row) => row.name === name))
  if (kind === 'node') return incidents.filter((incident) => concernsNode(incident, name))
  return kind === 'peer' ? incidents.filter(({ peer }) => peer === name) : []
}

/** Lists incidents, failures first. With a `service`, each names only its effect on that Service. */
export function renderIncidentList(
  title: string,
  incidents: readonly Incident[],
  { nowMs, service }: Readonly<{ nowMs: number; service?: string | undefined }>,
): readonly DomChild[] {
  const items = sortByKind(incidents).map((incident) => {
    const services = incident.services.filter(({ name }) => name === service)
    const summary = renderSummary(service ? { ...incident, services, omittedServices: 0 } : incident, nowMs)
    const mark = createElement('span', { class: 'mark' }, KIND_LABELS[incident.kind].mark)
    const time = createElement('time', { datetime: incident.start }, formatTime(incident.start))
    return createElement('li', { class: incident.kind }, mark, createElement('span', {}, time, summary))
  })
  return renderFoldedList(title, items, MAX_VISIBLE_INCIDENTS)
}

function renderList(items: readonly DomChild[]): DomChild {
  return createElement('ul', { class: 'facts history' }, ...items)
}

function renderFoldedList(title: string, items: readonly DomChild[], maxVisible: number): readonly DomChild[] {
  if (items.length === 0) return []

  const folded = items.slice(maxVisible)
  return [
    createElement('h3', {}, title),
    renderList(items.slice(0, maxVisible)),
    folded.length > 0 ? createFold(`${folded.length} more`, [renderList(folded)], title) : '',
  ]
}

/** Renders the panel of an incident. `others` share its mark in the timeline. */
export function renderIncidentPanel(
  incident: Incident,
  others: readonly Incident[],
  nowMs: number,
): readonly DomChild[] {
  const { kind, message, cause, start, services, omittedServices, marksDeadNodePods } = incident
  const { title, href } = findIncidentRow(incident)

  // A Service whose gap is not known may have had one, unlike a Service that was only rerouted.
  const rank = (row: AffectedService) => measureGapMs(row, nowMs) ?? (row.effect === 'rerouted' ? -1 : 0.5)
  const items = services
    .toSorted((a, b) => rank(b) - rank(a))
    .map((row) => {
      const link = createElement('a', { href: buildSelectionHref('service', row.name) }, row.name)
      return createElement('li', { class: 'affected' }, link, ` ${describeEffect(row, nowMs)}`)
    })

  return [
    createElement('p', { class: 'verdict' }, endSentence(message)),
    createMutedParagraph(
      `${KIND_LABELS[kind].label} (${cause}). Began ${formatTime(start)}. Duration: ${describeDuration(incident, nowMs)}.`,
    ),
    href ? createElement('p', { class: 'links' }, createElement('a', { href }, title)) : '',
    createElement('p', { class: 'sentence' }, `Effect: ${describeImpact(incident, nowMs)}.`),
    marksDeadNodePods === false ? createElement('p', { class: 'caution' }, MARK_DEAD_NODE_PODS_ADVICE) : '',
    ...renderIncidentList('Around the same time', others, { nowMs }),
    ...renderFoldedList('Services, the longest gap first', items, MAX_VISIBLE_SERVICES),
    omittedServices
      ? createMutedParagraph(`The history had no room for ${formatCount(omittedServices, 'more Service')}.`)
      : '',
  ]
}
