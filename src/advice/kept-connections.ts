// SPDX-License-Identifier: Apache-2.0
/**
 * Summarizes the connection forwarding status that speakers report, and explains its effect on a Service. A speaker
 * with connection forwarding enabled sets `status.forwardedConnections` in its ConfigurationState.
 */
import { conditionOf } from '../lib/object.ts'
import { fieldAt, textAt } from '../lib/unchecked.ts'
import type { Endpoint } from '../model/endpoint.ts'
import { type AnnouncedService, MOST_KEPT_PORTS, type ServicePort } from '../model/service.ts'
import { list } from '../model/wording.ts'
import { holdingOf } from '../plan/eligibility.ts'
import { advertisementsOf, MOST_TRIES } from '../plan/search.ts'
import type { World } from '../plan/world.ts'
import type { Fact } from './explain-document.ts'
import type { Finding } from './finding.ts'
import { CONDITION_PREFIX, type NodeCode } from './node-codes.ts'
import { hasOutdatedCrd } from './speaker-findings.ts'
import type { ConnectionsSummary, NodeRow } from './status-document.ts'

const OFF = 'connectionsOff' satisfies NodeCode
const MISSING = 'connectionsProgramMissing' satisfies NodeCode

/**
 * Aggregates the connection forwarding status from the ConfigurationStates of running speakers. Returns null if no
 * speaker has forwarding configured.
 */
export function connectionsSummary(
  states: readonly unknown[],
  nodes: readonly Pick<NodeRow, 'name' | 'ready' | 'speaker'>[],
): ConnectionsSummary | null {
  const byName = new Map(states.map((state) => [textAt(state, 'metadata', 'name'), state]))
  const reports = nodes.flatMap(({ name, ready, speaker }) => {
    const state = byName.get(`speaker-${name}`)
    const has = (code: string) => conditionOf(state, CONDITION_PREFIX + code)['status'] === 'True'
    const count = fieldAt(state, 'status', 'forwardedConnections')
    const found = typeof count === 'number' && Number.isSafeInteger(count) && count >= 0 ? count : undefined
    return ready && speaker !== false
      ? { name, found, isOff: has(OFF), lacks: has(MISSING), isPruned: hasOutdatedCrd(state) }
      : []
  })
  if (reports.every(({ found, isOff }) => found === undefined && !isOff)) return null
  const without = reports.filter(({ found, isOff }) => found === undefined || isOff)
  return {
    found: reports.reduce((sum, { found = 0 }) => sum + found, 0),
    searching: reports.length - without.length,
    without: without.map(({ name }) => name),
    unaware: without.flatMap(({ name, isOff, lacks, isPruned }) => (isOff || lacks || isPruned ? [] : name)),
  }
}

/**
 * Returns a finding for each speaker that is not configured for connection forwarding while others are. Such a speaker
 * cannot report the missing agent itself.
 */
export function unawareFindings(summary: ConnectionsSummary | undefined): readonly Finding[] {
  const message =
    'the speaker runs without the program "connections", which other speakers have; finish the rollout of the speakers'
  return (summary?.unaware ?? []).map((node) => {
    return { code: MISSING, severity: 'warning', message, fix: '', concerns: [`Node ${node}`] }
  })
}

type Around = Readonly<{ endpoints: readonly Endpoint[]; world: World; summary: ConnectionsSummary | undefined }>

/**
 * Explains how connection forwarding preserves a Service's established connections, and where it does not. Returns an
 * empty list if no advertisement selects the Service.
 */
export function connectionFacts(service: AnnouncedService, { endpoints, world, summary }: Around): readonly Fact[] {
  const holding = holdingOf(service, world.model)
  if (!holding.ok) return []
  const { l2, bgp } = advertisementsOf(service, holding.pool.name, world)
  if (l2.length + bgp.length === 0) return []
  if (!summary)
    return [note('they break when they reach another node; speaker.connections=find in the chart keeps them')]
  const hasPods = (node: string) =>
    service.externalTrafficPolicy === 'Cluster' || endpoints.some(({ nodeName }) => nodeName === node)
  const able = [...world.speakers].filter(
    (node) => [...l2, ...bgp].some(({ nodes }) => nodes.has(node)) && hasPods(node),
  )
  const without = able.filter((node) => summary.without.includes(node))
  const searching = able.filter((node) => !without.includes(node))
  const addresses = [...holding.ips].map(([text, { family }]) => {
    const lacks = (node: string) => world.model.nodes.get(node)?.addresses.every((ip) => ip.family !== family)
    return { text, family: family === 'ipv4' ? 'IPv4' : 'IPv6', lacking: searching.filter(lacks) }
  })
  const { tcp = [], others = [] } = Object.groupBy(service.ports, (one) => (one.protocol === 'TCP' ? 'tcp' : 'others'))
  const beyond = tcp.slice(MOST_KEPT_PORTS)
  const isKept = tcp.length > 0 && addresses.some(({ lacking }) => lacking.length < searching.length)
  return [
    ...(isKept ? [howKept(bgp.length > 0 ? able.length : null)] : []),
    ...(without.length > 0 ? [note(`not kept if they reach ${list(without)}, where the search is off`)] : []),
    ...addresses.flatMap(({ text, family, lacking }) => {
      const where = `if they reach ${list(lacking)}, where the Node has no InternalIP of ${family}`
      return lacking.length > 0 ? note(`not kept for ${text} ${where}`) : []
    }),
    ...(others.length > 0 ? [note(`not kept on ${portsText(others)}`)] : []),
    ...(beyond.length > 0
      ? [note(`not kept on ${portsText(beyond)}: only the first ${MOST_KEPT_PORTS} TCP ports of a Service are kept`)]
      : []),
  ]
}

function portsText(ports: readonly ServicePort[]): string {
  return list(ports.map(({ protocol, port }) => `${port}/${protocol}`))
}

/**
 * Describes where packets of unknown connections are forwarded. `routes` is the number of nodes that may announce the
 * Service over BGP, or null for Layer 2 only.
 */
function howKept(routes: number | null): Fact {
  if (routes !== null && routes > MOST_TRIES) {
    return note(`kept only in part: ${routes} nodes announce, and a packet is tried on ${MOST_TRIES}`)
  }
  const asked = routes === null ? 'the former owners of the address' : 'the others that announce'
  return { holds: true, about: '', text: `kept for TCP: a node asks ${asked}, within its own network` }
}

function note(text: string): Fact {
  return { holds: null, about: '', text }
}
