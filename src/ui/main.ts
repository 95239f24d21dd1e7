// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of the web UI. While the browser tab is visible, the page polls the CLI that serves it, and redraws what
 * has changed.
 */

import { computeExitStatus } from '../diagnostics/exit-status.ts'
import type { ExplainResponse } from '../diagnostics/explain-response.ts'
import type { AnnouncerChangesResponse, StatusResponse, UiStatusResponse } from '../diagnostics/status-response.ts'
import { formatVerdict } from '../diagnostics/verdict.ts'
import type { AnnouncerChangeRow } from '../findings/node-assigned-event.ts'
import { capitalize } from '../lib/sentences.ts'
import { formatTime } from '../lib/time-format.ts'
import { pickClusterPanelData, renderClusterPanel, renderExplanationPanel } from './detail-panel.ts'
import {
  createElement,
  createMutedParagraph,
  createSvgElement,
  type DomChild,
  findAnchorsByHref,
  redrawIfChanged,
  requireElementById,
} from './dom.ts'
import { listRecentMoves, renderMoveList, renderRecentMoves } from './move-list.ts'
import { listPoolAddresses } from './pool-addresses.ts'
import { renderPoolList } from './pool-list.ts'
import { parseSelection, type UiSelection } from './selection.ts'
import { filterServices, formatCount } from './service-labels.ts'
import { renderServiceList } from './service-list.ts'
import { buildTopology, type Topology, type TopologyEdge, type TopologyVertex } from './topology.ts'

const STATUS_POLL_INTERVAL_MS = 2000
/**
 * Poll interval for moves and explanations, which are more expensive because they are read from Events or computed
 * on demand.
 */
const DETAILS_POLL_INTERVAL_MS = 10_000
const REQUEST_TIMEOUT_MS = 10_000
const NOT_IN_SNAPSHOT = 'This snapshot has no details about this object. Run kubectl metallb ui to see them.'
const OUTDATED_VERDICT = 'The current state is unknown; this page shows the last state that it received.'

/** The data that `metallb ui -o FILE` embeds in an HTML snapshot. */
type SnapshotData = Readonly<{
  status: UiStatusResponse
  moves: AnnouncerChangesResponse
  /** Explanations of unhealthy Services, by `namespace/name`. */
  explanations: Readonly<Record<string, ExplainResponse>>
}>

/** The embedded snapshot, or null if the UI is served live. */
const snapshot: SnapshotData | null = JSON.parse(requireElementById('data').textContent || 'null')
const search = requireElementById('search')
let status: UiStatusResponse | null = null
/** Whether the latest request for the status has failed. */
let isOutdated = false
/** Undefined until the first response, and null if the Events could not be read. */
let moves: readonly AnnouncerChangeRow[] | null | undefined
let currentExplanation: ExplainResponse | null = null
let lastDetailsPollMs = Number.NEGATIVE_INFINITY

function getCurrentSelection(): UiSelection {
  return parseSelection(location.hash)
}

/** Brings all parts of the page up to date. Each part is redrawn only if the data that it shows has changed. */
function draw(): void {
  if (!status) return

  const currentStatus = status
  const selection = getCurrentSelection()
  const query = search instanceof HTMLInputElement ? search.value : ''
  const rows = filterServices(currentStatus.services, query)

  drawVerdict(currentStatus)
  const recentMoves = listRecentMoves(moves ?? [], currentStatus.at)
  redrawIfChanged(requireElementById('recent-moves'), recentMoves, () => renderRecentMoves(recentMoves))

  redrawIfChanged(requireElementById('found'), [query, rows.length], () => [
    query === '' ? '' : `${formatCount(rows.length, 'Service')} found`,
  ])
  redrawIfChanged(requireElementById('service-list'), rows, () => renderServiceList(rows))

  const map = buildTopology(currentStatus, selection)
  redrawIfChanged(requireElementById('map-drawing'), map, () => renderTopology(map))

  const pools = listPoolAddresses(currentStatus)
  redrawIfChanged(requireElementById('pool-list'), pools, () => renderPoolList(pools))

  redrawIfChanged(requireElementById('move-list'), { moves, selection }, () =>
    moves === undefined ? [] : renderMoveList(moves, selection, currentStatus.services),
  )

  drawDetailPanel(currentStatus, selection)

  // Mark the links to the selected object, and no others.
  for (const link of document.querySelectorAll('a[aria-current]')) link.removeAttribute('aria-current')
  const hasSelection = selection.kind !== ''
  if (hasSelection) {
    for (const link of findAnchorsByHref(location.hash)) link.setAttribute('aria-current', 'true')
  }
}

/** Draws the explanation of the selected object, or the overview of the cluster if nothing is selected. */
function drawDetailPanel(currentStatus: UiStatusResponse, { kind, name }: UiSelection): void {
  const showsCluster = kind === ''
  const kindLabel = kind === 'peer' ? 'BGPPeer' : capitalize(kind)
  requireElementById('answer-title').textContent = showsCluster ? 'Cluster' : `${kindLabel} ${name}`

  const redraw = (data: unknown, render: () => readonly DomChild[]) =>
    redrawIfChanged(requireElementById('answer-text'), [kind, name, data], render)
  if (showsCluster) {
    const data = pickClusterPanelData(currentStatus)
    redraw(data, () => renderClusterPanel(data))
  } else {
    // Exclude the response's timestamp, so that a redraw does not disturb a user who is reading or selecting text.
    redraw({ ...currentExplanation, at: '' }, () => renderObjectPanel(currentStatus, { kind, name }))
  }
}

function renderObjectPanel({ services, codeDocs }: UiStatusResponse, { kind, name }: UiSelection): readonly DomChild[] {
  if (currentExplanation?.kind === kind && currentExplanation.name === name) {
    return renderExplanationPanel(currentExplanation, codeDocs)
  }
  const row = services.find(({ service }) => kind === 'service' && service === name)
  return [createMutedParagraph(snapshot ? row?.message || NOT_IN_SNAPSHOT : 'Loading…')]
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

/** Fetches an endpoint from the CLI that serves the page. Returns null if the request fails or times out. */
async function fetchApi<T>(endpoint: string): Promise<T | null> {
  // The URL is relative, because the CLI serves the page below a secret path.
  const url = `api/v1/${endpoint}`
  const response = await fetch(url, { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) }).catch(() => null)
  if (!response?.ok) return null
  return await response.json().catch(() => null)
}

/**
 * Returns the explanation of the selected object, or null if none is available. A snapshot includes only unhealthy
 * Services.
 */
async function fetchExplanation({ kind, name }: UiSelection): Promise<ExplainResponse | null> {
  if (snapshot) return kind === 'service' ? (snapshot.explanations[name] ?? null) : null
  return await fetchApi(`explain?${new URLSearchParams({ kind, name }).toString()}`)
}

async function refreshStatus(): Promise<void> {
  const latest = await (snapshot?.status ?? fetchApi<UiStatusResponse>('status'))

  const freshness = requireElementById('freshness')
  isOutdated = !latest
  freshness.classList.toggle('bad', isOutdated)

  if (!latest) {
    const since = status ? ` since ${formatTime(status.at)}` : ''
    freshness.textContent = `✕ No update${since}. Look for an error in your terminal, or run kubectl metallb ui again.`
    draw()
    return
  }

  status = latest
  freshness.textContent = formatFreshness(latest)
  draw()

  if (performance.now() - lastDetailsPollMs >= DETAILS_POLL_INTERVAL_MS) await refreshDetails()
}

function formatFreshness({ at }: StatusResponse): string {
  return snapshot ? `Snapshot taken ${formatTime(at)}` : `Updated ${formatTime(at)}`
}

/** Refreshes the moves and the explanation. The previous data is kept if a request fails. */
async function refreshDetails(): Promise<void> {
  lastDetailsPollMs = performance.now()
  const latest = await (snapshot?.moves ?? fetchApi<AnnouncerChangesResponse>('moves'))
  if (latest) moves = latest.moves
  await explainSelected()
}

async function explainSelected(): Promise<void> {
  const { hash } = location
  const selection = getCurrentSelection()
  const latest = selection.kind === '' ? null : await fetchExplanation(selection)

  // The response is dropped if the user has selected another object in the meantime.
  if (latest && location.hash === hash) currentExplanation = latest
  draw()
}

/** Polls the status periodically, skipping polls while the browser tab is hidden. */
async function poll(): Promise<void> {
  if (!document.hidden) await refreshStatus()
  if (!snapshot) setTimeout(() => void poll(), STATUS_POLL_INTERVAL_MS)
}

function onSelectionChange(): void {
  draw()
  void explainSelected()

  const panel = requireElementById('answer')
  const { top, bottom } = panel.getBoundingClientRect()
  const isOffScreen = top > innerHeight || bottom < 0
  if (isOffScreen) panel.scrollIntoView()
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
window.addEventListener('hashchange', onSelectionChange)
document.addEventListener('visibilitychange', () => {
  if (!document.hidden) void refreshStatus()
})
void poll()
