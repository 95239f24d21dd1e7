// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the topology diagram of the web UI: routers, nodes and addresses in three columns, and the edges between
 * them. If a column is too long, unhealthy vertices and those on the selected path are kept, and the rest are collapsed
 * into one vertex.
 */
import { isTrouble, type NodeRow, type ServiceRow, type StatusDocument } from '../../advice/status-document.ts'
import { linkTo, type Selection } from './selection.ts'
import { count, type PageTone } from './service-words.ts'

export type MapPlace = Readonly<{ title: string; note: string; tone: PageTone; href: string | null }>

/** An edge between two vertices in adjacent columns of the topology diagram, identified by their indexes. */
export type MapLink = Readonly<{
  from: number
  to: number
  isUp: boolean
  /** True if the edge is on the traffic path of the selected object. */
  isOn: boolean
}>

export type MapContent = Readonly<{
  routers: readonly MapPlace[]
  nodes: readonly MapPlace[]
  addresses: readonly MapPlace[]
  /** Edges from routers to nodes, and edges from nodes to addresses. */
  links: readonly [readonly MapLink[], readonly MapLink[]]
}>

/** Maximum number of vertices in a column. Further entries are collapsed into one vertex. */
const MOST = 16
const NETWORK = 'Layer 2'

type Entry = Readonly<{ key: string; place: MapPlace; isKept: boolean }>
/** An edge whose ends are identified by vertex keys, before the columns are laid out. */
type Wire = Readonly<{ from: string; to: string; isUp: boolean; isOn: boolean }>

/** Builds the topology diagram of routers, nodes and addresses, with the traffic path of the selection highlighted. */
export function mapOf(status: StatusDocument, selection: Selection): MapContent {
  const chosen = chosenServices(status, selection)
  const isOnPath = (node: string, protocol: string) => {
    return chosen.some(({ announcers }) => announcers?.some((one) => one.node === node && one.protocol === protocol))
  }
  const holdsIn = (kind: string, name: string) => selection.kind === kind && selection.name === name
  const sessions = (status.sessions ?? []).map(({ node, peer, state }): Wire => {
    const isUp = state === 'Established'
    const isOn = holdsIn('peer', peer) || holdsIn('node', node) || (isUp && isOnPath(node, 'bgp'))
    return { from: peer, to: node, isUp, isOn }
  })
  const answers = status.nodes.flatMap(({ name, announces }): Wire[] => {
    const isOn = holdsIn('node', name) || isOnPath(name, 'layer2')
    return announces && announces.layer2 > 0 ? [{ from: NETWORK, to: name, isUp: true, isOn }] : []
  })
  const paths = new Set(chosen.flatMap(({ announcers }) => announcers?.map(({ node }) => node) ?? []))
  const placed = placesOfServices(status, chosen)
  const owners = status.services.flatMap((row): Wire[] => {
    const isChosen = chosen.includes(row)
    const to = placed.keyOf(row)
    return (row.announcers ?? []).map(({ node }) => {
      const isOn = isChosen && (selection.kind !== 'node' || selection.name === node)
      return { from: node, to, isUp: true, isOn }
    })
  })
  const routers = column([...networks(answers), ...routersOf(status, selection).toSorted(byName)], 'router')
  const nodes = column(status.nodes.map((row) => nodeEntry(row, paths.has(row.name))).toSorted(byName), 'node')
  const addresses = column(besideOwners(placed.entries, owners, nodes), 'address')
  return {
    routers: routers.places,
    nodes: nodes.places,
    addresses: addresses.places,
    links: [joined([...answers, ...sessions], routers, nodes), joined(owners, nodes, addresses)],
  }
}

/** Returns the Services whose traffic path is highlighted for the selection. */
function chosenServices({ services }: StatusDocument, { kind, name }: Selection): readonly ServiceRow[] {
  switch (kind) {
    case 'service':
      return services.filter(({ service }) => service === name)
    case 'address':
      return services.filter(({ addresses }) => addresses.includes(name))
    case 'pool':
      return services.filter(({ pool }) => pool === name)
    case 'node':
      return services.filter(({ announcers }) => announcers?.some(({ node }) => node === name))
    default:
      return []
  }
}

function networks(answers: readonly Wire[]): readonly Entry[] {
  const place: MapPlace = { title: NETWORK, note: 'ARP, NDP', tone: 'fine', href: null }
  return answers.length === 0 ? [] : [{ key: NETWORK, place, isKept: true }]
}

function routersOf({ sessions }: StatusDocument, selection: Selection): readonly Entry[] {
  const byPeer = Map.groupBy(sessions ?? [], ({ peer }) => peer)
  return Array.from(byPeer, ([peer, own]) => {
    const up = own.filter(({ state }) => state === 'Established').length
    const isWhole = up === own.length
    const note = `${up} of ${own.length} up`
    const place: MapPlace = { title: peer, note, tone: isWhole ? 'fine' : 'bad', href: linkTo('peer', peer) }
    return { key: peer, place, isKept: !isWhole || (selection.kind === 'peer' && selection.name === peer) }
  })
}

function nodeEntry(row: NodeRow, isOnPath: boolean): Entry {
  const [flaw, tone] = flawOf(row) ?? [null, 'fine']
  const announced = row.announces ? row.announces.layer2 + row.announces.bgp : 0
  const note = flaw ?? (row.announces ? `announces ${announced.toLocaleString('en')}` : '')
  const place: MapPlace = {
    title: row.name,
    note,
    tone,
    href: linkTo('node', row.name),
  }
  return { key: row.name, place, isKept: isOnPath || flaw !== null }
}

/**
 * Returns a short label and a color tone for why a node accepts no new announcements, or null if it does. Intentional
 * states, such as a drain, are not shown as errors.
 */
function flawOf(row: NodeRow): readonly [string, PageTone] | null {
  if (!row.ready) return ['lost', 'bad']
  if (row.speaker === false) return ['no speaker', 'bad']
  if (row.networkUnavailable) return ['no network', 'bad']
  if (row.excluded) return ['excluded', 'quiet']
  if (row.leaving !== null) return ['leaving', 'quiet']
  return row.drained === null ? null : ['drained', 'quiet']
}

type Placed = Readonly<{ entries: readonly Entry[]; keyOf(row: ServiceRow): string }>

function addressesOf({ addresses }: ServiceRow): string {
  return addresses.join(' ')
}

/**
 * Builds one vertex per address. If there are too many, builds one per pool instead, plus one for each selected
 * Service.
 */
function placesOfServices({ services }: StatusDocument, chosen: readonly ServiceRow[]): Placed {
  const served = services.filter(({ addresses }) => addresses.length > 0)
  const isFew = new Set(served.map(addressesOf)).size <= MOST
  const single = new Set(chosen.length <= MOST ? chosen : [])
  const keyIn = (row: ServiceRow) => (isFew || single.has(row) ? addressesOf(row) : `pool ${row.pool ?? ''}`)
  const entries = Array.from(Map.groupBy(served, keyIn), ([key, rows]): Entry => {
    const [first] = rows
    const isPool = key.startsWith('pool ')
    const silent = rows.filter(isTrouble).length
    const names = rows.length === 1 ? (first?.service ?? '') : count(rows.length, 'Service')
    const note = silent === 0 ? names : rows.length === 1 ? names : `${silent} of ${names} with trouble`
    const href = isPool
      ? linkTo('pool', first?.pool ?? '')
      : rows.length === 1
        ? linkTo('service', first?.service ?? '')
        : linkTo('address', first?.addresses[0] ?? '')
    const place: MapPlace = { title: key, note, tone: silent > 0 ? 'bad' : 'fine', href }
    return { key, place, isKept: !isPool && first !== undefined && single.has(first) }
  })
  return { entries, keyOf: keyIn }
}

/** Compares entries by key, so that vertices keep their position when their health changes. */
function byName(a: Entry, b: Entry): number {
  return a.key.localeCompare(b.key, 'en', { numeric: true })
}

/** Sorts the address entries by the position of their announcing nodes to minimize edge crossings. */
function besideOwners(entries: readonly Entry[], owners: readonly Wire[], nodes: Column): readonly Entry[] {
  const wires = Map.groupBy(owners, ({ to }) => to)
  const heights = new Map(
    entries.map(({ key }) => {
      const own = wires.get(key) ?? []
      const sum = own.reduce((total, { from }) => total + nodes.indexOf(from), 0)
      return [key, own.length === 0 ? nodes.places.length : sum / own.length]
    }),
  )
  const heightOf = ({ key }: Entry) => heights.get(key) ?? 0
  return entries.toSorted((a, b) => heightOf(a) - heightOf(b) || byName(a, b))
}

type Column = Readonly<{ places: readonly MapPlace[]; indexOf(key: string): number }>

/**
 * Lays out a column of at most `MOST` vertices, preferring pinned entries. The remaining entries are collapsed into one
 * vertex.
 */
function column(entries: readonly Entry[], thing: string): Column {
  const isLong = entries.length > MOST
  const kept = new Set(
    entries.toSorted((a, b) => Number(b.isKept) - Number(a.isKept)).slice(0, isLong ? MOST - 1 : MOST),
  )
  const shown = entries.filter((entry) => kept.has(entry))
  const indexes = new Map(shown.map(({ key }, index) => [key, index]))
  const left = entries.length - shown.length
  const rest: MapPlace = { title: `${left.toLocaleString('en')} more`, note: `${thing}s`, tone: 'quiet', href: null }
  const places = [...shown.map(({ place }) => place), ...(left > 0 ? [rest] : [])]
  return { places, indexOf: (key) => indexes.get(key) ?? shown.length }
}

/** Merges all edges between the same two vertices. The merged edge is up only if all of them are. */
function joined(wires: readonly Wire[], from: Column, to: Column): readonly MapLink[] {
  const links = new Map<string, MapLink>()
  for (const wire of wires) {
    const link = { ...wire, from: from.indexOf(wire.from), to: to.indexOf(wire.to) }
    if (link.from >= from.places.length || link.to >= to.places.length) continue
    const key = `${link.from} ${link.to}`
    const other = links.get(key)
    links.set(key, {
      ...link,
      isUp: link.isUp && (other?.isUp ?? true),
      isOn: link.isOn || (other?.isOn ?? false),
    })
  }
  // Highlighted edges are drawn last, on top of the others.
  return [...links.values()].toSorted((a, b) => Number(a.isOn) - Number(b.isOn))
}
