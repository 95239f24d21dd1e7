// SPDX-License-Identifier: Apache-2.0
/** Makes the document `status` of what the controller has in memory, and of what the API server says when asked. */

import type { PoolCounters } from '../../../ipam/ledger.ts'
import { ADDRESS_TAKEN } from '../../../ipam/taken.ts'
import { formatIp } from '../../../lib/ip.ts'
import { conditionOf } from '../../../lib/object.ts'
import { compareTexts } from '../../../lib/order.ts'
import { fieldsOf, textAt } from '../../../lib/unchecked.ts'
import { VERSION } from '../../../lib/version.ts'
import { isMember } from '../../../model/fleet.ts'
import { ignoresExcludeLabel, isDrained, type Node } from '../../../model/node.ts'
import type { Pool } from '../../../model/pool.ts'
import { partOf } from '../../../model/reach.ts'
import type { Service } from '../../../model/service.ts'
import { isIntended } from '../../../plan/unannounced.ts'
import { sentenceFor } from '../../daemon/finding.ts'
import { heldBack } from '../../daemon/held-back.ts'
import { TORN_CODES } from '../../daemon/node-codes.ts'
import { podOf } from '../../daemon/own-pod.ts'
import { HELD_BACK } from '../../daemon/problem-log.ts'
import type { AnnouncedBy } from '../announcers.ts'
import type { ControllerView } from '../controller.ts'
import { ANNOUNCED, CONDITION } from '../holding.ts'
import type { ServiceEntry } from '../services.ts'
import type { RunningSpeakers } from '../speaker-survey.ts'
import type { ClusterReader } from './cluster-reader.ts'
import { heardIn, liveReports, lookSummary } from './looks.ts'
import { occupiedIn, overlapsIn, takenFlaw } from './occupied.ts'
import { drainsOf } from './rehearsal.ts'
import {
  type ConflictRow,
  type HeldBackPart,
  type NodeRow,
  type PoolFill,
  type PoolRow,
  SERVICE_STATES,
  type ServiceRow,
  type StatusDocument,
} from './status-document.ts'

export type StatusSources = Readonly<{
  view: ControllerView
  cluster: ClusterReader
  /** Identity of the leader; null if there is none. */
  leader(): string | null
  nowMs: number
}>

/** Everything that `metallb status` and the page show. */
export async function statusOf({ view, cluster, leader, nowMs }: StatusSources): Promise<StatusDocument> {
  const booked = serviceRows(view, view.announcers())
  const isShared = booked.some(({ service }) => isMember(view.services.get(service)?.service))
  const [speakers, sessions, conflicts, globalServices, looks, { networks }] = await Promise.all([
    cluster.speakers(),
    cluster.sessions(),
    cluster.conflicts(),
    isShared ? cluster.globalServices() : [],
    cluster.looks(),
    occupiedIn(view, cluster),
  ])
  const { configuration } = view
  const reports = liveReports(looks, { model: configuration.model, speakers })
  const services = booked.map(heardIn(reports)).toSorted(troubleFirst)
  const look = lookSummary(reports, services)
  const announcers = view.announcers()
  const held = heldBackParts(configuration)
  const blamed = new Set(held.flatMap(({ errors }) => errors))
  return {
    at: new Date(nowMs).toISOString(),
    version: VERSION,
    leads: view.leads(),
    leader: podOf(leader()),
    configured: configuration.model !== null,
    heldBack: held,
    warnings: [
      ...configuration.problems.filter((problem) => problem.code !== HELD_BACK && !blamed.has(problem)),
      ...overlapsIn(view, { networks, taken: [] }),
    ],
    nodes: nodeRows(view, { speakers, announcers }),
    pools: (configuration.model?.pools ?? []).map((pool) => poolRow(pool, view)),
    services,
    sessions: sessions?.toSorted((a, b) => Number(isUp(a.state)) - Number(isUp(b.state))) ?? null,
    conflicts: conflicts && ownConflicts(conflicts, services),
    ...(look && { look }),
    globalServices: globalServices?.toSorted((a, b) => compareTexts(a.service, b.service)) ?? null,
  }
}

/** Conflicts about an address that the Service has: a tenant may have made up others. */
export function ownConflicts(
  conflicts: readonly ConflictRow[],
  services: readonly ServiceRow[],
): readonly ConflictRow[] {
  const held = new Map(services.map(({ service, addresses }) => [service, addresses]))
  return conflicts.filter(({ service, message }) => held.get(service)?.some((ip) => message.split(' ').includes(ip)))
}

function isUp(state: string): boolean {
  return state === 'Established'
}

function heldBackParts({ held, problems }: ControllerView['configuration']): readonly HeldBackPart[] {
  const errors = problems.filter(({ severity }) => severity === 'error')
  return held.flatMap((one) => {
    const [said] = heldBack([one])
    const own = errors.filter(({ object }) => (partOf(object) ?? one.part) === one.part)
    return own.length === 0 ? [] : { part: one.part, nodes: one.nodes, message: said?.message ?? '', errors: own }
  })
}

type Announcers = ReadonlyMap<string, readonly AnnouncedBy[]> | null

/** All nodes, those that cannot announce first. */
export function nodeRows(
  { configuration: { model } }: ControllerView,
  { speakers, announcers }: Readonly<{ speakers: RunningSpeakers | null; announcers: Announcers }>,
): readonly NodeRow[] {
  if (!model) return []
  const counts = Map.groupBy([...(announcers?.values() ?? [])].flat(), ({ node }) => node)
  const isExcludeIgnored = ignoresExcludeLabel(null, model.nodes)
  const rowOf = (node: Node): NodeRow => {
    const { name, isLost, excluded, leaving, drain, networkUnavailable, addresses } = node
    const own = counts.get(name) ?? []
    const layer2 = own.filter(({ protocol }) => protocol === 'layer2').length
    const links = isLost ? undefined : speakers?.get(name)?.links
    const torn = TORN_CODES.flatMap((code) => (links?.[code] ? { code, message: links[code] } : []))
    return {
      name,
      ready: !isLost,
      speaker: speakers?.has(name) ?? null,
      excluded: excluded && !isExcludeIgnored,
      leaving,
      drained: drain ?? (isDrained(node, drainsOf(node, speakers)) ? 'cordoned' : null),
      networkUnavailable,
      ...(node.outOfService && { outOfService: true }),
      ...(torn.length > 0 && { torn }),
      addresses: addresses.map(formatIp),
      announces: announcers && { layer2, bgp: own.length - layer2 },
    }
  }
  return [...model.nodes.values()].map(rowOf).toSorted((a, b) => {
    return Number(obstaclesOf(b).length > 0) - Number(obstaclesOf(a).length > 0) || compareTexts(a.name, b.name)
  })
}

/** Why a node announces nothing, or not for long, each as the end of a sentence about it. */
export function obstaclesOf(row: NodeRow): readonly string[] {
  const { ready, speaker, networkUnavailable, excluded, leaving, drained } = row
  return [
    ...(ready ? [] : ['is lost: Kubernetes does not hear from it']),
    ...(row.outOfService ? ['is out of service, so it answers for no address on Layer 2'] : []),
    ...(speaker === false ? ['has no running speaker'] : []),
    ...(networkUnavailable ? ['has the condition NetworkUnavailable'] : []),
    ...(excluded ? ['carries the label node.kubernetes.io/exclude-from-external-load-balancers'] : []),
    ...(leaving === null ? [] : ['is about to leave']),
    ...(drained === null ? [] : [`is drained (${drained})`]),
  ]
}

/** One pool. The leader counts in its ledger; the others read what it has written into the pool. */
export function poolRow({ name, blocks, autoAssign, avoidBuggyIps }: Pool, view: ControllerView): PoolRow {
  const counted = view.counters().find((pool) => pool.name === name)
  const told = fieldsOf(view.statuses.get('IPAddressPool', name))
  const of = (field: keyof Omit<PoolCounters, 'name'>): number => Number(counted?.[field] ?? told[field] ?? 0)
  return {
    name,
    addresses: blocks.map(({ text }) => text),
    autoAssign,
    avoidBuggyIps,
    ipv4: fillOf(of('assignedIPv4'), of('availableIPv4')),
    ipv6: fillOf(of('assignedIPv6'), of('availableIPv6')),
  }
}

/** Counters end at the largest int64, which then stands for all that is above it (ipam/ledger.ts). */
const MOST = Number(2n ** 63n - 1n)

function fillOf(used: number, free: number): PoolFill | null {
  const total = used + free
  return total === 0 ? null : { used, total: total >= MOST ? null : total }
}

/** All Services of type LoadBalancer, those with trouble first. */
export function serviceRows(view: ControllerView, announcers: Announcers): readonly ServiceRow[] {
  const rows = [...view.services.values()].flatMap((entry) => {
    return entry.service.type === 'LoadBalancer' ? judgedRow(entry, view, announcers) : []
  })
  return rows.toSorted(troubleFirst)
}

function troubleFirst(a: ServiceRow, b: ServiceRow): number {
  return SERVICE_STATES.indexOf(a.state) - SERVICE_STATES.indexOf(b.state) || compareTexts(a.service, b.service)
}

/** One Service with its worst trouble. A taken address harms other machines, so that comes first. */
export function judgedRow(entry: ServiceEntry, view: ControllerView, announcers: Announcers): ServiceRow {
  const row = serviceRow(entry, announcers)
  const flaw = row.state === 'pending' ? null : takenFlaw(entry.service, view.taken(), view.configuration.model)
  return flaw ? { ...row, state: 'taken', code: ADDRESS_TAKEN, message: sentenceFor(flaw), since: null } : row
}

/** One Service as its conditions describe it. */
export function serviceRow(
  { service, held, object }: Pick<ServiceEntry, 'held' | 'object'> & Readonly<{ service: Pick<Service, 'key'> }>,
  announcers: Announcers,
): ServiceRow {
  const own = announcers && (announcers.get(service.key) ?? [])
  const common = { service: service.key, addresses: held.ips, pool: held.pool, announcers: own }
  const since = (type: string) => textAt(conditionOf(object, type), 'lastTransitionTime') || null
  const { condition, announced } = held
  const refusal = condition && condition.reason !== 'Assigned' ? condition : null
  if (held.ips.length === 0) {
    const [code, message] = [refusal?.reason ?? null, refusal?.message ?? '']
    return { ...common, state: 'pending', code, message, since: since(CONDITION) }
  }
  if (announced?.status === 'False') {
    const state = isIntended(announced.reason) ? 'elsewhere' : 'silent'
    return { ...common, state, code: announced.reason, message: announced.message, since: since(ANNOUNCED) }
  }
  if (refusal) {
    return { ...common, state: 'refused', code: refusal.reason, message: refusal.message, since: since(CONDITION) }
  }
  const state = own && own.length > 0 ? 'announced' : 'assigned'
  return { ...common, state, code: null, message: '', since: since(CONDITION) }
}
