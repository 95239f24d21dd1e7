// SPDX-License-Identifier: Apache-2.0
/** Builds the `status` and `doctor` responses from the controller's caches and from on-demand API server reads. */

import type { Snapshot } from '../../../advice/checks.ts'
import { OTHER_LOAD_BALANCER } from '../../../advice/codes.ts'
import { type Examination, examine } from '../../../advice/examine.ts'
import { sentenceFor } from '../../../advice/finding.ts'
import { connectionsSummary } from '../../../advice/kept-connections.ts'
import { sessionRows } from '../../../advice/liveness.ts'
import { heardIn, liveReports, lookSummary, looksIn } from '../../../advice/looks.ts'
import { canAnnounce } from '../../../advice/row-findings.ts'
import type { AnnouncedBy } from '../../../advice/status-document.ts'
import {
  type ConflictRow,
  type HeldBackPart,
  type NodeRow,
  type Overview,
  type PoolFill,
  type PoolRow,
  remarksIn,
  SERVICE_STATES,
  type ServiceRow,
  type StatusDocument,
} from '../../../advice/status-document.ts'
import type { PoolCounters } from '../../../ipam/ledger.ts'
import { ADDRESS_TAKEN } from '../../../ipam/taken.ts'
import { formatIp } from '../../../lib/ip.ts'
import { conditionOf } from '../../../lib/object.ts'
import { compareTexts } from '../../../lib/order.ts'
import { fieldsOf, textAt } from '../../../lib/unchecked.ts'
import { VERSION } from '../../../lib/version.ts'
import { isMember } from '../../../model/fleet.ts'
import { draftModel } from '../../../model/load.ts'
import { ignoresExcludeLabel, isDrained, type Node } from '../../../model/node.ts'
import type { Pool } from '../../../model/pool.ts'
import { partOf } from '../../../model/reach.ts'
import type { Service } from '../../../model/service.ts'
import { isIntended } from '../../../plan/unannounced.ts'
import { heldBack } from '../../daemon/held-back.ts'
import { podOf } from '../../daemon/own-pod.ts'
import { HELD_BACK } from '../../daemon/problem-log.ts'
import type { ControllerView } from '../controller.ts'
import { ANNOUNCED, CONDITION } from '../holding.ts'
import type { ServiceEntry } from '../services.ts'
import type { RunningSpeakers } from '../speaker-survey.ts'
import { misspeltIn, withBackends, worthALook } from './behind.ts'
import { clashesIn } from './clashes.ts'
import type { ClusterReader } from './cluster-reader.ts'
import { occupiedIn, takenFlaw } from './occupied.ts'
import { promisedRows } from './promised.ts'
import { drainsOf } from './rehearsal.ts'
import { createRemedyResolver } from './service-remedies.ts'

export type StatusSources = Readonly<{
  view: ControllerView
  cluster: ClusterReader
  /** Returns the identity of the current leader, or null if there is none. */
  leader(): string | null
  /** Returns the expiry and Secret of the webhook certificate. Absent or null without webhooks. */
  certificate?(): Snapshot['certificate']
  nowMs: number
  /** A Service (`namespace/name`) whose Pods are checked with the highest priority. */
  focus?: string
}>

/** Builds the cluster status that `metallb status` and the UI show, and on which `metallb explain` is based. */
export async function statusOf(sources: StatusSources): Promise<StatusDocument> {
  const { overview, findings, checks, hasCluster } = await examined(sources, false)
  const unchecked = new Set(hasCluster ? checks.flatMap(({ unknown }) => unknown || []) : [])
  return { ...overview, findings, unchecked: [...unchecked] }
}

/** Builds the `metallb doctor` response: the current findings together with the checks that produced them. */
export async function doctorOf(sources: StatusSources): Promise<Examination & Readonly<{ version: string }>> {
  const { overview, findings, checks } = await examined(sources, true)
  return { version: VERSION, findings, checks, remarks: remarksIn(overview.services) }
}

const NO_INSTALLATION = { barred: () => null, kubeProxy: () => '', oldKinds: () => [], uncalled: () => null }

async function examined(sources: StatusSources, anew: boolean) {
  const { view, cluster, nowMs } = sources
  const reading = cluster.states()
  const [booked, behind, states, installation, occupied, clashes] = await Promise.all([
    overviewOf(sources, reading),
    cluster.pods(worthALook(view, sources.focus)),
    reading,
    cluster.installation(anew),
    occupiedIn(view, cluster),
    clashesIn(view),
  ])
  const { barred } = installation ?? NO_INSTALLATION
  const addRemedy = createRemedyResolver({ services: view.services, states: states ?? [], barred })
  const overview = { ...booked, services: booked.services.map(addRemedy).map((row) => withBackends(row, behind, view)) }
  const { objects, problems, namespace } = view.configuration
  const unusable = new Set(problems.filter(({ severity }) => severity === 'error').map(({ object }) => object.kind))
  const subject = { draft: draftModel(objects, { namespace }), objects, services: [], ...occupied, unusable }
  const known = {
    nowMs,
    namespace,
    overview,
    subject,
    states,
    clashes,
    behind,
    misspelt: misspeltIn(view),
    certificate: sources.certificate?.() ?? null,
  }
  return { overview, hasCluster: installation !== null, ...examine({ ...(installation ?? NO_INSTALLATION), ...known }) }
}

async function overviewOf(
  { view, cluster, leader, nowMs }: StatusSources,
  reading: ReturnType<ClusterReader['states']>,
): Promise<Overview> {
  const isShared = Iterator.from(view.services.values()).some(({ service }) => isMember(service))
  const [speakers, stalled, sessions, conflicts, globalServices, states] = await Promise.all([
    cluster.speakers(),
    cluster.stalled(),
    cluster.sessions(),
    cluster.conflicts(),
    isShared ? cluster.globalServices() : [],
    reading,
  ])
  const { configuration } = view
  const announcers = view.announcers()
  const reports = liveReports(states && looksIn(states), { model: configuration.model, speakers })
  const services = serviceRows(view, announcers).map(heardIn(reports)).toSorted(troubleFirst)
  const look = lookSummary(reports, services)
  const held = heldBackParts(configuration)
  const promised = promisedRows(view.promises)
  const blamed = new Set(held.flatMap(({ errors }) => errors))
  const nodes = nodeRows(view, { speakers, stalled, announcers })
  const connections = states && connectionsSummary(states, nodes)
  return {
    at: new Date(nowMs).toISOString(),
    version: VERSION,
    leads: view.leads(),
    leader: podOf(leader()),
    configured: configuration.model !== null,
    heldBack: held,
    warnings: configuration.problems.filter((problem) => problem.code !== HELD_BACK && !blamed.has(problem)),
    nodes,
    pools: (configuration.model?.pools ?? []).map((pool) => poolRow(pool, view)),
    services,
    sessions: sessions && sessionRows(sessions, nodes, states ?? []),
    conflicts: conflicts && ownConflicts(conflicts, services),
    ...(look && { look }),
    ...(promised.length > 0 && { promised }),
    ...(connections && { connections }),
    globalServices: globalServices?.toSorted((a, b) => compareTexts(a.service, b.service)) ?? null,
  }
}

/**
 * Returns only the conflicts about an address that the Service currently has. Events outlive a Service, and a tenant
 * can forge them.
 */
function ownConflicts(conflicts: readonly ConflictRow[], services: readonly ServiceRow[]): readonly ConflictRow[] {
  const held = new Map(services.map(({ service, addresses }) => [service, addresses]))
  return conflicts.filter(({ service, address }) => held.get(service)?.includes(address))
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

/** Builds a status row for every node, with those that cannot announce first. */
function nodeRows(
  { configuration: { model } }: ControllerView,
  {
    speakers,
    stalled,
    announcers,
  }: Readonly<{
    speakers: RunningSpeakers | null
    stalled: ReadonlyMap<string, string> | null
    announcers: Announcers
  }>,
): readonly NodeRow[] {
  if (!model) return []
  const counts = Map.groupBy([...(announcers?.values() ?? [])].flat(), ({ node }) => node)
  const isExcludeIgnored = ignoresExcludeLabel(null, model.nodes)
  const rowOf = (node: Node): NodeRow => {
    const { name, isLost, excluded, leaving, drain, networkUnavailable, addresses } = node
    const own = counts.get(name) ?? []
    const layer2 = own.filter(({ protocol }) => protocol === 'layer2').length
    const pod = stalled?.get(name)
    return {
      name,
      ready: !isLost,
      speaker: speakers?.has(name) ?? null,
      excluded: excluded && !isExcludeIgnored,
      leaving,
      drained: drain ?? (isDrained(node, drainsOf(node, speakers)) ? 'cordoned' : null),
      networkUnavailable,
      ...(node.outOfService && { outOfService: true }),
      ...(pod !== undefined && { pod }),
      addresses: addresses.map(formatIp),
      announces: announcers && { layer2, bgp: own.length - layer2 },
    }
  }
  return [...model.nodes.values()].map(rowOf).toSorted((a, b) => {
    return Number(canAnnounce(a)) - Number(canAnnounce(b)) || compareTexts(a.name, b.name)
  })
}

/**
 * Builds the status row of a pool. The leader uses its allocation table; followers use the counters in the pool's
 * status.
 */
function poolRow({ name, blocks, autoAssign, avoidBuggyIps }: Pool, view: ControllerView): PoolRow {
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
    next: (['ipv4', 'ipv6'] as const).flatMap((family) =>
      Array.from(Iterator.from(view.freeIn(name, family)).take(3), formatIp),
    ),
  }
}

/** Pool counters saturate at the int64 maximum, which stands for any larger value. */
const MOST = Number(2n ** 63n - 1n)

function fillOf(used: number, free: number): PoolFill | null {
  const total = used + free
  return total === 0 ? null : { used, total: total >= MOST ? null : total }
}

/** Builds a status row for every Service of type LoadBalancer. */
function serviceRows(view: ControllerView, announcers: Announcers): readonly ServiceRow[] {
  return [...view.services.values()].flatMap((entry) => {
    return entry.service.type === 'LoadBalancer' ? judgedRow(entry, view, announcers) : []
  })
}

function troubleFirst(a: ServiceRow, b: ServiceRow): number {
  return SERVICE_STATES.indexOf(a.state) - SERVICE_STATES.indexOf(b.state) || compareTexts(a.service, b.service)
}

/**
 * Builds the status row of a Service with its most severe problem. An address that another host uses comes first,
 * because it harms that host.
 */
function judgedRow(entry: ServiceEntry, view: ControllerView, announcers: Announcers): ServiceRow {
  const row = serviceRow(entry, announcers)
  const flaw = row.state === 'pending' ? null : takenFlaw(entry.service, view.taken(), view.configuration.model)
  return flaw
    ? {
        ...row,
        state: 'taken',
        code: ADDRESS_TAKEN,
        message: sentenceFor(flaw),
        ...(flaw.fix !== '' && { remedy: flaw }),
        since: null,
      }
    : row
}

/** Builds the status row of a Service from its conditions and announcing nodes. */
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
  if (announced?.status === 'False' && refusal?.reason !== OTHER_LOAD_BALANCER) {
    const state = isIntended(announced.reason) ? 'elsewhere' : 'silent'
    return { ...common, state, code: announced.reason, message: announced.message, since: since(ANNOUNCED) }
  }
  if (refusal) {
    return { ...common, state: 'refused', code: refusal.reason, message: refusal.message, since: since(CONDITION) }
  }
  const state = own && own.length > 0 ? 'announced' : 'assigned'
  return { ...common, state, code: null, message: '', since: since(CONDITION) }
}
