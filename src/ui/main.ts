// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of the web UI. While the browser tab is visible, the page polls the CLI that serves it, and redraws what
 * has changed.
 */

import { computeExitStatus } from '../diagnostics/exit-status.ts'
import { EXPLAINED_KINDS, type ExplainResponse } from '../diagnostics/explain-response.ts'
import type { ServiceStatusRow, StatusResponse } from '../diagnostics/status-response.ts'
import type { UiStatusResponse } from '../diagnostics/ui-status-response.ts'
import { formatVerdict } from '../diagnostics/verdict.ts'
import type { Incident } from '../findings/incident-history.ts'
import { lastsUntil } from '../findings/incident-text.ts'
import { capitalize, endSentence } from '../lib/sentences.ts'
import { formatTime } from '../lib/time-format.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import { pickClusterPanelData, renderClusterPanel, renderExplanationPanel } from './detail-panel.ts'
import {
  createElement,
  createMutedParagraph,
  createSvgElement,
  type DomChild,
  redrawIfChanged,
  requireElementById,
} from './dom.ts'
import {
  findIncidents,
  renderIncidentList,
  renderIncidentPanel,
  renderLastFailure,
  renderTimeline,
} from './incident-views.ts'
import { listPoolAddresses } from './pool-addresses.ts'
import { renderPoolList } from './pool-list.ts'
import { renderProblemList } from './problem-list.ts'
import { buildSelectionHref, parseSelection, type UiSelection } from './selection.ts'
import { filterServices, formatCount } from './service-labels.ts'
import { renderServiceList } from './service-list.ts'
import { buildTimeline, fitTimeRange, TIME_RANGES, type TimeRange } from './timeline.ts'
import {
  buildTopology,
  findSelectedServices,
  type Topology,
  type TopologyEdge,
  type TopologyVertex,
} from './topology.ts'

const STATUS_POLL_INTERVAL_MS = 2000
/** Poll interval for an explanation, which costs API requests. It is also requested whenever the status changes. */
const DETAILS_POLL_INTERVAL_MS = 10_000
const REQUEST_TIMEOUT_MS = 10_000
const NOT_IN_SNAPSHOT = 'This snapshot has no details about this object. Run kubectl metallb ui to see them.'
const NOT_IN_HISTORY = 'The history does not contain this incident. It may have expired.'
const OUTDATED_VERDICT = 'The current state is unknown; this page shows the last state that it received.'

/** The data that `metallb ui -o FILE` embeds in an HTML snapshot. */
type SnapshotData = Readonly<{
  status: UiStatusResponse
  explanations: readonly ExplainResponse[]
  /** Continues the sentence about the snapshot's time with what the snapshot leaves out. */
  caveat: string
}>

/** The embedded snapshot, or null if the UI is served live. */
const snapshot: SnapshotData | null = JSON.parse(requireElementById('data').textContent || 'null')
const search = requireElementById('search')
let status: UiStatusResponse | null = null
/** Whether the latest request for the status has failed. */
let isOutdated = false
/** The period that the user has chosen for the timeline. */
let chosenRange: TimeRange | undefined
/** The explanation of the selected object, the reason why there is none, or null until the first response. */
let explanation: ExplainResponse | string | null = null
let explanationRequests = 0
let lastDetailsPollMs = Number.NEGATIVE_INFINITY

function getCurrentSelection(): UiSelection {
  const { kind, name } = parseSelection(location.hash)

  // A link may omit the namespace of a Service if that is unambiguous.
  const [match, other] =
    kind === 'service' ? (status?.services.filter((row) => row.service.endsWith(`/${name}`)) ?? []) : []
  return { kind, name: match && !other ? match.service : name }
}

/** Brings all parts of the page up to date. Each part is redrawn only if the data that it shows has changed. */
function draw(): void {
  if (!status) return

  const currentStatus = status
  const selection = getCurrentSelection()
  const query = search instanceof HTMLInputElement ? search.value : ''
  const rows = filterServices(currentStatus.services, query)

  drawVerdict(currentStatus)

  redrawIfChanged(requireElementById('context'), currentStatus.context, () => [currentStatus.context])
  redrawIfChanged(requireElementById('found'), [query, rows.length], () => renderSearchSummary(query, rows))
  redrawIfChanged(requireElementById('service-list'), rows, () => renderServiceList(rows))

  const map = buildTopology(currentStatus, selection)
  redrawIfChanged(requireElementById('map-drawing'), map, () => renderTopology(map))

  const pools = listPoolAddresses(currentStatus)
  redrawIfChanged(requireElementById('pool-list'), pools, () => renderPoolList(pools))

  const sharingMark = drawHistory(currentStatus, selection)
  drawDetailPanel(currentStatus, selection, sharingMark)

  // Mark the links to the selected object, and no others.
  for (const link of document.querySelectorAll('a[aria-current]')) link.removeAttribute('aria-current')
  const hrefs = [
    buildSelectionHref(selection.kind, selection.name),
    buildSelectionHref('incident', sharingMark[0]?.id ?? ''),
  ]
  const [exact, mark] = hrefs.map((href) => `a[href="${CSS.escape(href)}"]`)
  for (const link of document.querySelectorAll(`${exact}, .track ${mark}`)) link.setAttribute('aria-current', 'true')
}

function listIncidents({ history }: UiStatusResponse): readonly Incident[] {
  return history && 'value' in history ? history.value.incidents : []
}

/** Draws the last failure and the timeline. Returns the incidents of the mark that contains the selected one. */
function drawHistory(currentStatus: UiStatusResponse, { kind, name }: UiSelection): readonly Incident[] {
  const { history = { error: 'it was not read' }, at } = currentStatus
  const nowMs = Date.parse(at)
  const incidents = listIncidents(currentStatus)

  const failure = incidents.find((incident) => incident.kind === 'failure')
  redrawIfChanged(requireElementById('last-failure'), at, () => (failure ? renderLastFailure(failure, nowMs) : []))

  const container = requireElementById('timeline')
  if ('error' in history) {
    redrawIfChanged(container, history, () => [createMutedParagraph(`The history is unknown: ${history.error}.`)])
    return []
  }

  const selected = incidents.find(({ id }) => kind === 'incident' && id === name)
  const range = chosenRange ?? fitTimeRange([failure ?? incidents[0], selected], nowMs)
  redrawIfChanged(requireElementById('ranges'), range, () => TIME_RANGES.map((one) => renderRangeButton(one, range)))

  // A redraw closes a tooltip, so the passing time alone causes only one a minute.
  const timeline = buildTimeline(incidents, { nodes: currentStatus.nodes.map((node) => node.name), range, nowMs })
  const shown = [history, range, timeline.rows.map(({ title }) => title), Math.floor(nowMs / 60_000)]
  redrawIfChanged(container, shown, () => renderTimeline(timeline, history.value, nowMs))

  const marks = timeline.rows.flatMap((row) => row.marks)
  return marks.find((mark) => selected && mark.incidents.includes(selected))?.incidents ?? []
}

function renderRangeButton(range: TimeRange, current: TimeRange): DomChild {
  const button = createElement('button', { type: 'button', 'aria-pressed': String(range === current) }, range.label)
  button.addEventListener('click', () => {
    chosenRange = range
    draw()
  })
  return button
}

/** Counts the results of a search. An address that no Service has gets a link to its explanation. */
function renderSearchSummary(query: string, rows: readonly ServiceStatusRow[]): readonly DomChild[] {
  if (query === '') return []

  const summary = `${formatCount(rows.length, 'Service')} found`
  const ip = parseIp(query.trim())
  const address = ip && formatIp(ip)
  if (!address || rows[0]?.addresses.includes(address)) return [summary]
  return [`${summary}. `, createElement('a', { href: buildSelectionHref('address', address) }, `Explain ${address}`)]
}

/** Draws the explanation of the selected object, or the overview of the cluster if nothing is selected. */
function drawDetailPanel(
  currentStatus: UiStatusResponse,
  selection: UiSelection,
  sharingMark: readonly Incident[],
): void {
  const { kind, name } = selection
  const showsCluster = kind === ''
  const kindLabel = kind === 'peer' ? 'BGPPeer' : capitalize(kind)
  const title = showsCluster ? 'Cluster' : `${kindLabel} ${kind === 'incident' ? '' : name}`.trim()
  redrawIfChanged(requireElementById('answer-title'), title, () => [title])
  document.title = showsCluster ? 'metallb-ts' : `${title} · metallb-ts`

  const nowMs = Date.parse(currentStatus.at)
  const incidents = findIncidents(listIncidents(currentStatus), selection)
  const renderIncidents = () =>
    renderIncidentList('Incidents', incidents, { nowMs, service: kind === 'service' ? name : undefined })
  // The duration of an ongoing incident grows with each update.
  const shownTime = incidents.some((incident) => lastsUntil(incident, nowMs)) && nowMs

  const redraw = (data: unknown, render: () => readonly DomChild[]) =>
    redrawIfChanged(requireElementById('answer-text'), [title, data, incidents, shownTime], render)
  const { codeDocs } = currentStatus
  const shown = explanation
  if (showsCluster) {
    const data = pickClusterPanelData(currentStatus)
    redraw(data, () => renderClusterPanel(data))
  } else if (kind === 'incident') {
    const [incident] = incidents
    const others = sharingMark.filter((other) => other !== incident)
    redraw(others, () =>
      incident ? renderIncidentPanel(incident, others, nowMs) : [createMutedParagraph(NOT_IN_HISTORY)],
    )
  } else if (shown === null) {
    redraw(null, () => [createMutedParagraph('Loading…')])
  } else if (typeof shown === 'string') {
    // The status still says what is wrong with the object. The title of a Service, node or peer is also its label.
    const findings = currentStatus.findings.filter(({ concerns }) => concerns?.some((label) => label === title))
    redraw([shown, findings], () => [
      createElement('p', { class: snapshot ? 'faint' : 'verdict bad' }, shown),
      ...renderProblemList(findings, codeDocs, { isServiceSelected: kind === 'service' }),
      ...renderIncidents(),
    ])
  } else {
    const rows = findSelectedServices(currentStatus, selection)
    redraw([omitTime(shown), rows], () =>
      renderExplanationPanel(shown, rows, { codeDocs, incidentList: renderIncidents() }),
    )
  }
}

/** Serializes a response without the fields that depend on its time, so that responses with the same content are equal. */
function omitTime(response: object | null): string {
  return JSON.stringify({ ...response, at: '', lastFailure: '' })
}

function drawVerdict(currentStatus: StatusResponse): void {
  const { findings, unchecked } = currentStatus
  const verdict = isOutdated ? OUTDATED_VERDICT : formatVerdict(currentStatus)
  const summary = requireElementById('summary')

  const hasError = findings.some(({ severity }) => severity === 'error')
  const isHealthy = computeExitStatus(findings, unchecked) === 0
  summary.classList.toggle('bad', hasError || isOutdated)
  summary.classList.toggle('warn', !isHealthy)
  redrawIfChanged(summary, verdict, () => [verdict])
}

/** Fetches an endpoint from the CLI that serves the page. Returns an error message if the request fails or times out. */
async function fetchApi<T>(endpoint: string): Promise<T | string> {
  try {
    // The URL is relative, because the CLI serves the page below a secret path.
    const response = await fetch(`api/v1/${endpoint}`, { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) })
    if (response.status === 403) return 'The command was restarted. Open the new URL that it has printed.'
    return response.ok ? await response.json() : endSentence(capitalize((await response.text()).trim()))
  } catch (error) {
    if (error instanceof DOMException && error.name === 'TimeoutError') return 'Reading the cluster takes too long.'
    return 'The command does not answer. Look for an error in your terminal, or run kubectl metallb ui again.'
  }
}

/** Returns an explanation that is no older than the status of the time `at`, or the reason why there is none. */
async function fetchExplanation({ kind, name }: UiSelection, at: string): Promise<ExplainResponse | string> {
  if (!EXPLAINED_KINDS.some((known) => known === kind)) {
    return `The link must name one of these kinds: ${EXPLAINED_KINDS.join(', ')}.`
  }
  if (snapshot) return snapshot.explanations.find((one) => one.kind === kind && one.name === name) ?? NOT_IN_SNAPSHOT

  // The CLI caches responses by URL, so `at` keeps it from answering with the explanation of an earlier status.
  return await fetchApi(`explain?${new URLSearchParams({ kind, name, at }).toString()}`)
}

async function refreshStatus(): Promise<void> {
  const latest = await (snapshot?.status ?? fetchApi<UiStatusResponse>('status'))

  const freshness = requireElementById('freshness')
  isOutdated = typeof latest === 'string'
  freshness.classList.toggle('bad', isOutdated)

  if (typeof latest === 'string') {
    const since = status ? ` since ${formatTime(status.at)}` : ''
    freshness.textContent = `✕ No update${since}. ${latest}`
    draw()
    return
  }

  // A new status is shown only together with its explanation, so that the panel is never older than the list.
  const areDetailsDue = performance.now() - lastDetailsPollMs >= DETAILS_POLL_INTERVAL_MS
  if (!status) {
    status = latest
    await showSelection()
  } else if (areDetailsDue || typeof explanation === 'string' || omitTime(latest) !== omitTime(status)) {
    await refreshExplanation(latest)
  }

  status = latest
  const time = formatTime(latest.at)
  freshness.textContent = snapshot ? `Snapshot taken ${time}${snapshot.caveat}` : `Updated ${time}`
  draw()
}

async function refreshExplanation({ at }: StatusResponse): Promise<void> {
  const request = ++explanationRequests
  const selection = getCurrentSelection()
  lastDetailsPollMs = performance.now()
  const latest = ['', 'incident'].includes(selection.kind) ? null : await fetchExplanation(selection, at)

  // The response is dropped if a later request has replaced it, for example for another object.
  if (request === explanationRequests) explanation = latest
}

/** Polls the status periodically, skipping polls while the browser tab is hidden. */
async function poll(): Promise<void> {
  if (!document.hidden) await refreshStatus()
  if (!snapshot) setTimeout(() => void poll(), STATUS_POLL_INTERVAL_MS)
}

/** Brings the row and the panel of a newly selected object into view, and explains the object. */
async function showSelection(): Promise<void> {
  if (!status) return

  explanation = null
  draw()

  // `scrollIntoView` would also scroll the page, away from the link that the user has followed.
  const list = requireElementById('service-list')
  const box = list.getBoundingClientRect()
  const row = list.querySelector('[aria-current]')?.getBoundingClientRect()
  if (row && (row.top < box.top || row.bottom > box.bottom)) list.scrollTop += row.top - box.top - box.height / 3

  const panel = requireElementById('answer')
  const { top, bottom } = panel.getBoundingClientRect()
  const isOffScreen = top > innerHeight || bottom < 0
  if (isOffScreen && location.hash !== '') panel.scrollIntoView()

  await refreshExplanation(status)
  draw()
}

/**
 * Renders the topology as three lists (routers, nodes, addresses) connected by lines. The lists convey the same
 * information to screen readers.
 */
function renderTopology({ routers, nodes, addresses, links }: Topology): readonly DomChild[] {
  if (nodes.length === 0) return [createMutedParagraph('No nodes are known.')]

  const left = renderColumn('Routers', routers)
  const middle = renderColumn('Nodes', nodes)
  const right = renderColumn('Addresses', addresses)
  return [left, renderEdges(links[0], left, middle), middle, renderEdges(links[1], middle, right), right]
}

/**
 * Draws the edges between two columns after each layout, because the height of a vertex depends on how its text wraps.
 */
function renderEdges(edges: readonly TopologyEdge[], left: Element, right: Element): DomChild {
  const drawing = createSvgElement('svg', { 'aria-hidden': 'true' })
  const observer = new ResizeObserver(() => {
    const { top, width } = drawing.getBoundingClientRect()
    const measureMiddles = (column: Element) =>
      Array.from(column.querySelectorAll('li'), (item) => {
        const { y, height } = item.getBoundingClientRect()
        return y + height / 2 - top
      })
    const starts = measureMiddles(left)
    const ends = measureMiddles(right)

    const paths = edges.map(({ from, to, isUp, isHighlighted }) => {
      const startY = starts[from]
      const endY = ends[to]
      const middleX = width / 2
      // This cubic Bézier curve is S-shaped: it leaves the left vertex and reaches the right one horizontally.
      const curve = `M0 ${startY}C${middleX} ${startY} ${middleX} ${endY} ${width} ${endY}`

      const state = isUp ? 'up' : 'down'
      return createSvgElement('path', {
        class: isHighlighted ? `${state} on` : state,
        d: curve,
      })
    })
    drawing.replaceChildren(...paths)
  })

  observer.observe(drawing)
  return drawing
}

function renderColumn(title: string, vertices: readonly TopologyVertex[]): Element {
  const items = vertices.map(({ title: name, subtitle, tone, href }) => {
    const content = [
      createElement('span', { class: 'title' }, name),
      createElement('span', { class: 'note' }, tone === 'bad' ? `✕ ${subtitle}` : subtitle),
    ]
    const attributes = { class: `place ${tone}` }
    const box =
      href === null
        ? createElement('span', attributes, ...content)
        : createElement('a', { ...attributes, href }, ...content)
    return createElement('li', {}, box)
  })
  return createElement('div', { class: 'column' }, createElement('h3', {}, title), createElement('ul', {}, ...items))
}

search.addEventListener('input', draw)
search.addEventListener('keydown', ({ key }) => {
  // Enter opens the first result, and spares the keyboard the way through all others.
  const first = key === 'Enter' ? document.querySelector('#services a') : null
  if (!(first instanceof HTMLAnchorElement)) return

  first.click()
  requireElementById('answer').focus()
})
window.addEventListener('hashchange', () => void showSelection())
document.addEventListener('keydown', ({ key, target }) => {
  // In the search field, Escape clears the text.
  if (key === 'Escape' && target !== search) location.hash = ''
})
document.addEventListener('visibilitychange', () => {
  if (!document.hidden) void refreshStatus()
})
void poll()
