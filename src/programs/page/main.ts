// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of the web UI. Polls the controller's API while the browser tab is visible and redraws what has changed.
 */
import type { ExplainDocument } from '../../advice/explain-document.ts'
import {
  isTrouble,
  type MoveRow,
  type MovesDocument,
  remarksIn,
  type StatusDocument,
} from '../../advice/status-document.ts'
import { aboutCluster, aboutRange, explanation } from './answer-text.ts'
import { type Child, element, faint, linksTo, placeOf, redraw, shape } from './elements.ts'
import { type MapContent, type MapLink, type MapPlace, mapOf } from './map-places.ts'
import { moveList, timeText } from './move-list.ts'
import { servicesIn } from './pool-cells.ts'
import { poolGrids } from './pool-grids.ts'
import { type Selection, selectionIn } from './selection.ts'
import { serviceList } from './service-list.ts'
import { count, found } from './service-words.ts'

const STATUS_MS = 2000
/**
 * Poll interval for failovers and explanations, which are more expensive because they are read from Events or computed
 * on demand.
 */
const OTHERS_MS = 10_000

/** The data that `metallb ui -o FILE` embeds in an HTML snapshot. */
type PageData = Readonly<{
  status: StatusDocument
  moves: MovesDocument
  /** Explanations of unhealthy Services, by `namespace/name`. */
  explanations: Readonly<Record<string, ExplainDocument>>
}>

/** The embedded snapshot, or null if the UI is served live and queries the controller. */
const file: PageData | null = JSON.parse(placeOf('data').textContent || 'null')
const search = placeOf('search')
let status: StatusDocument | null = null
let moves: readonly MoveRow[] | null = null
let answer: ExplainDocument | null = null
let othersAt = Number.NEGATIVE_INFINITY

function selected(): Selection {
  return selectionIn(location.hash)
}

function draw(): void {
  if (!status) return
  const now = status
  const selection = selected()
  const words = search instanceof HTMLInputElement ? search.value : ''
  const rows = found(now.services, words)
  const { pools, services, conflicts, promised } = now
  redraw(placeOf('summary'), summaryOf(now), () => [summaryOf(now)])
  redraw(placeOf('found'), [words, rows.length], () => [words === '' ? '' : `${count(rows.length, 'Service')} found`])
  redraw(placeOf('service-list'), rows, () => serviceList(rows))
  const map = mapOf(now, selection)
  redraw(placeOf('map-drawing'), map, () => mapDrawing(map))
  redraw(placeOf('pool-list'), [pools, services, conflicts, promised], () => poolGrids(now))
  redraw(placeOf('move-list'), [moves, selection], () => moveList(moves, selection, now))
  drawAnswer(now, selection)
  for (const link of document.querySelectorAll('a[aria-current]')) link.removeAttribute('aria-current')
  if (selection.kind !== '') for (const link of linksTo(location.hash)) link.setAttribute('aria-current', 'true')
}

function drawAnswer(now: StatusDocument, { kind, name }: Selection): void {
  placeOf('answer-title').textContent = kind === '' ? 'Cluster' : `${kind === 'service' ? 'Service' : kind} ${name}`
  const content = (): readonly Child[] => {
    if (kind === '') return aboutCluster(now)
    if (kind === 'range') return aboutRange(servicesIn(name, now.services))
    if (answer?.kind === kind && answer.name === name) return explanation(answer)
    const row = now.services.find(({ service }) => kind === 'service' && service === name)
    return [faint(file ? aboutFile(row?.message) : 'Asking the controller …')]
  }
  // Exclude the response's timestamp, so that a redraw does not disturb a user who is reading or selecting text.
  const data = kind === '' ? aboutAll(now) : kind === 'range' ? servicesIn(name, now.services) : { ...answer, at: '' }
  redraw(placeOf('answer-text'), [kind, name, data], content)
}

function aboutAll({
  findings,
  unchecked,
  heldBack,
  look: heard,
  connections,
  leader,
  configured,
  services,
}: StatusDocument): unknown {
  return { remarks: remarksIn(services), findings, unchecked, heldBack, heard, connections, leader, configured }
}

function aboutFile(message: string | undefined): string {
  return message ? message : 'This file explains only Services with trouble. The live page explains everything.'
}

function summaryOf({ services, nodes, sessions, conflicts, heldBack, findings }: StatusDocument): string {
  const trouble = services.filter(isTrouble).length
  const down = sessions?.filter(({ state }) => state !== 'Established').length ?? 0
  return [
    count(services.length, 'Service'),
    trouble === 0 ? 'none with trouble' : `${trouble.toLocaleString('en')} with trouble`,
    count(nodes.length, 'node'),
    ...(down > 0 ? [`${count(down, 'BGP session')} down`] : []),
    ...(conflicts && conflicts.length > 0 ? [count(conflicts.length, 'conflict')] : []),
    ...(heldBack.length > 0 ? ['configuration held back'] : []),
    ...(findings.length > 0 ? [`${count(findings.length, 'thing')} to mend`] : []),
  ].join(' · ')
}

/** Fetches an endpoint of the controller's API. Returns null if the request fails or times out. */
async function ask<T>(document: string): Promise<T | null> {
  const reply = await fetch(`/api/v1/${document}`, { signal: AbortSignal.timeout(10_000) }).catch(() => null)
  return reply?.ok ? await reply.json().catch(() => null) : null
}

/**
 * Returns the explanation of the selected object, or null if none is available. A snapshot includes only unhealthy
 * Services.
 */
async function explained({ kind, name }: Selection): Promise<ExplainDocument | null> {
  if (file) return (kind === 'service' && file.explanations[name]) || null
  return await ask(`explain?${new URLSearchParams({ kind, name }).toString()}`)
}

async function look(): Promise<void> {
  const latest = await (file?.status ?? ask<StatusDocument>('status'))
  const freshness = placeOf('freshness')
  freshness.classList.toggle('bad', !latest || (!latest.leads && latest.leader !== null))
  if (!latest) {
    const since = status ? ` since ${timeText(status.at)}` : ''
    freshness.textContent = `✕ No answer${since}. If it stays so, run kubectl metallb page again.`
    return
  }
  status = latest
  freshness.textContent = freshnessOf(latest)
  draw()
  if (performance.now() - othersAt >= OTHERS_MS) await lookCloser()
}

function freshnessOf({ at, leads, leader }: StatusDocument): string {
  if (file) return `Written ${new Date(at).toLocaleString('en-GB')}`
  const isFollower = !leads && leader !== null
  return `live, ${timeText(at)}${isFollower ? ' · this controller does not lead: run kubectl metallb page again' : ''}`
}

/** Refreshes the failover list and the explanation. The previous data is kept if a request fails. */
async function lookCloser(): Promise<void> {
  othersAt = performance.now()
  const latest = await (file?.moves ?? ask<MovesDocument>('moves'))
  if (latest) moves = latest.moves
  await explainSelected()
}

async function explainSelected(): Promise<void> {
  const { hash } = location
  const selection = selected()
  const isKnown = selection.kind !== '' && selection.kind !== 'range'
  const latest = isKnown ? await explained(selection) : null
  if (latest && location.hash === hash) answer = latest
  draw()
}

/** Polls the controller's status periodically, skipping polls while the browser tab is hidden. */
async function follow(): Promise<void> {
  if (!document.hidden) await look()
  if (!file) setTimeout(() => void follow(), STATUS_MS)
}

function select(): void {
  draw()
  void explainSelected()
  const panel = placeOf('answer')
  if (panel.getBoundingClientRect().top > innerHeight || panel.getBoundingClientRect().bottom < 0)
    panel.scrollIntoView()
}

search.addEventListener('input', draw)
window.addEventListener('hashchange', select)
document.addEventListener('visibilitychange', () => void (document.hidden || look()))
void follow()

/**
 * Renders the topology as three lists (routers, nodes, addresses) connected by lines. The lists convey the same
 * information to screen readers.
 */
export function mapDrawing({ routers, nodes, addresses, links }: MapContent): readonly Child[] {
  if (nodes.length === 0) return [faint('No Nodes are known here.')]
  const rows = Math.max(routers.length, nodes.length, addresses.length)
  const lines = (own: readonly MapLink[], left: number, right: number): Child => {
    const middle = (index: number, length: number) => index + 0.5 + (rows - length) / 2
    const paths = own.map(({ from, to, isUp, isOn }) => {
      const [y1, y2] = [middle(from, left), middle(to, right)]
      const names = `${isUp ? 'up' : 'down'}${isOn ? ' on' : ''}`
      return shape('path', { class: names, d: `M0 ${y1}C.5 ${y1} .5 ${y2} 1 ${y2}` })
    })
    const box = { viewBox: `0 0 1 ${rows}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' }
    const drawing = shape('svg', box, ...paths)
    drawing.style.height = `calc(${rows} * var(--place))`
    return drawing
  }
  return [
    column('Routers', routers),
    lines(links[0], routers.length, nodes.length),
    column('Nodes', nodes),
    lines(links[1], nodes.length, addresses.length),
    column('Addresses', addresses),
  ]
}

function column(title: string, places: readonly MapPlace[]): Child {
  const items = places.map(({ title: name, note, tone, href }) => {
    const content = [
      element('span', { class: 'title' }, name),
      element('span', { class: 'note' }, tone === 'bad' ? `✕ ${note}` : note),
    ]
    const box = { class: `place ${tone}`, title: `${name}: ${note}` }
    return element(
      'li',
      {},
      href === null ? element('span', box, ...content) : element('a', { ...box, href }, ...content),
    )
  })
  return element('div', { class: 'column' }, element('h3', {}, title), element('ul', {}, ...items))
}
