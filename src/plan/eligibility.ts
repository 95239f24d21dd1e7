// SPDX-License-Identifier: Apache-2.0
/** The conditions for announcing a Service, and the nodes that may answer for it on Layer 2. */

import { formatIp, type Ip, parseIp } from '../lib/ip.ts'
import { type NeighborProtocol, protocolOf } from '../lib/neighbors.ts'
import { describeLimit, findTruncated, type LimitedField } from '../lib/object-limits.ts'
import { describeUnusable } from '../lib/unusable-interface.ts'
import type { L2Advertisement } from '../model/advertisement.ts'
import { hasAnnotation } from '../model/annotations.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { Model } from '../model/model.ts'
import { OUT_OF_SERVICE_TAINT } from '../model/node.ts'
import type { Pool } from '../model/pool.ts'
import type { AnnouncedService } from '../model/service.ts'
import { list, quote } from '../model/wording.ts'
import { type Gate, gateKey, gateOf } from './gate.ts'
import { filterUnusable, listProtocols } from './interfaces.ts'
import { type Silence, type SilenceReason, silence } from './silence.ts'
import { findTerminatingNodes } from './terminating.ts'
import type { World } from './world.ts'

/** The addresses of a Service, all from one pool, by canonical text in the order of its status. `ip` is the first. */
export type HeldAddresses = Readonly<{ ok: true; ips: ReadonlyMap<string, Ip>; ip: string; pool: Pool }>

/** The Service is not announced, whichever node is asked. */
export type Silenced = Readonly<{ ok: false; silence: Silence }>

export function silenced(reason: SilenceReason, message: string): Silenced {
  return { ok: false, silence: silence(reason, message) }
}

/** The part of the decision that both protocols share. Pools are searched regardless of avoidBuggyIPs. */
export function holdingOf(service: AnnouncedService, model: Model): HeldAddresses | Silenced {
  const { key, type, ingress } = service
  if (type !== 'LoadBalancer') {
    return silenced('notLoadBalancer', `${key} is of type ${type}; only Services of type LoadBalancer are announced`)
  }
  const ips = new Map<string, Ip>()
  for (const { ip: text } of ingress) {
    const ip = parseIp(text)
    if (!ip) {
      const found = text === '' ? 'an entry without ip' : `${quote(text)}, which is not an IP address`
      return silenced('invalidIP', `status.loadBalancer.ingress of ${key} has ${found}; nothing of it is announced`)
    }
    ips.set(formatIp(ip), ip)
  }
  const [first] = ips.keys()
  if (first === undefined) return silenced('noIPAllocated', `${key} has no address in status.loadBalancer.ingress yet`)
  const pool = model.poolIndex.findAll([...ips.values()])
  const unknown = pool && findUnknownField(service, pool, model)
  if (unknown) return silenced('objectTooLarge', `${key} is not announced, because ${describeLimit(unknown)}`)
  if (pool) return { ok: true, ips, ip: first, pool }
  const held = list([...ips.keys()])
  return silenced('ipNotAllowed', `no single IPAddressPool holds ${held} of ${key}; the controller will assign it anew`)
}

/** Returns a truncated field that decides how the Service is announced. Labels only do if an advertisement selects by them. */
function findUnknownField(service: AnnouncedService, { name }: Pool, model: Model): LimitedField | undefined {
  if (!service.truncated) return undefined
  const ads = [...(model.l2ByPool.get(name) ?? []), ...(model.bgpByPool.get(name) ?? [])]
  const labels = ads.some(({ serviceSelectors }) => serviceSelectors.length > 0) ? (['metadata.labels'] as const) : []
  return findTruncated(service, 'metadata.annotations', 'status.loadBalancer.ingress', ...labels)
}

/** What decides which nodes may answer for a Service, once its advertisements are known. */
export type Qualification = Readonly<{
  world: World
  /** The pool's advertisements that select the Service, on any node. */
  ads: readonly L2Advertisement[]
  /** Nodes with an endpoint that can serve; null: the location does not matter (policy Cluster). */
  serving: ReadonlySet<string> | null
  /** Those of `serving` that have only terminating endpoints. */
  terminating: ReadonlySet<string>
  /** The health check of this Service, which each node runs on itself; null: there is none. */
  gate: Gate | null
  /** Whether a node has an address in the network of the Service's address; null: that does not count. */
  isInNetwork: ((node: string) => boolean) | null
  /** The protocols of the Service's addresses. A candidate must be able to answer at least one of them. */
  protocols: readonly NeighborProtocol[]
  /** A node that can answer all of these comes before one that cannot. */
  preferredProtocols: readonly NeighborProtocol[]
}>

/** The qualification of a Service. The location of endpoints counts only for externalTrafficPolicy Local. */
export function qualify(
  service: AnnouncedService,
  endpoints: readonly Endpoint[],
  { world, ads, holding }: Pick<Qualification, 'world' | 'ads'> & Readonly<{ holding: HeldAddresses }>,
): Qualification {
  const gate = world.mixedGates?.has(holding.ip) ? null : gateOf(service)
  // As in the election, only the first address counts: Services that share it must get the same node.
  const first = holding.ips.get(holding.ip)
  const isInNetwork = (first && !world.hasLegacySpeaker && world.networks?.around(first)) || null
  const protocols = [...holding.ips.keys()].map(protocolOf)
  // A single-stack and a dual-stack Service can share an address, so both go by the families of their pool.
  const wanted = hasAnnotation(service, 'allow-shared-ip') ? listProtocols(holding.pool) : protocols
  const terminating = findTerminatingNodes(service, endpoints, world)
  const from = {
    world,
    ads,
    terminating,
    isInNetwork,
    protocols,
    preferredProtocols: world.hasLegacySpeaker ? [] : wanted,
  }
  if (service.externalTrafficPolicy === 'Cluster') return { ...from, serving: null, gate }
  const serving = new Set<string>()
  for (const { canServe, nodeName } of endpoints) if (canServe && nodeName !== null) serving.add(nodeName)
  return { ...from, serving, gate }
}

/**
 * The nodes that may answer, in any order. Neither the network of the address nor a health check excludes all of them:
 * a condition that no remaining node meets is ignored.
 */
export function candidatesOf(qualification: Qualification): string[] {
  const ungated = { ...qualification, gate: null }
  const shortcomings = shortcomingsOf(qualification)
  let fewest = Infinity
  let best: string[] = []
  for (const node of qualification.serving ?? qualification.world.speakers) {
    const own = shortcomings(node)
    if (own > fewest || obstacleOn(node, ungated) !== null) continue
    if (own < fewest) [fewest, best] = [own, []]
    best.push(node)
  }
  return withoutWaiting(best, qualification.world)
}

/** A node that waits after its return is passed over if a node that was there before it can answer, and is not drained. */
function withoutWaiting(nodes: string[], { seniority, drained }: World): string[] {
  if (!seniority) return nodes
  const turnOf = (node: string) => seniority.get(node)?.turn ?? 0
  const earliest = nodes.reduce((least, node) => (drained?.has(node) ? least : Math.min(least, turnOf(node))), Infinity)
  return nodes.filter((node) => !seniority.get(node)?.waits || turnOf(node) <= earliest)
}

/**
 * What makes a node a later choice, as a number. From the heaviest to the lightest: it is outside the network, it has only
 * terminating endpoints, it cannot answer for one address family, it fails the health check. The health check comes last
 * because it lags: for some seconds it still passes beside a terminating Pod, and still fails beside a new one.
 */
export function shortcomingsOf(qualification: Qualification): (node: string) => number {
  const { gate, world, isInNetwork, terminating } = qualification
  const failing = gate ? world.failing?.get(gateKey(gate)) : undefined
  return (node) =>
    (isInNetwork?.(node) === false ? 8 : 0) +
    (terminating.has(node) ? 4 : 0) +
    (lacksProtocol(node, qualification) ? 2 : 0) +
    (failing?.has(node) ? 1 : 0)
}

/** Whether the node reports that it cannot answer one of the preferred protocols. */
export function lacksProtocol(node: string, qualification: Qualification): boolean {
  const { world, preferredProtocols } = qualification
  return world.unusable?.has(node) === true && !preferredProtocols.every((one) => canAnswer(node, one, qualification))
}

/** Returns why the node cannot use advertised interfaces for these protocols; '' if it reports no such interface. */
export function explainUnusable(
  node: string,
  protocols: readonly NeighborProtocol[],
  { world, ads }: Qualification,
): string {
  const unusable = world.unusable?.get(node) ?? []
  return describeUnusable(ads.flatMap((ad) => (ad.nodes.has(node) ? filterUnusable(unusable, ad, protocols) : [])))
}

/** What keeps `node` from answering, as the second half of a sentence about it; null: nothing. */
export function obstacleOn(node: string, qualification: Qualification): string | null {
  const { world, ads, serving, gate, protocols } = qualification
  const state = world.model.nodes.get(node)
  if (!world.speakers.has(node)) return 'has no live speaker'
  if (world.mute?.has(node)) return 'has a speaker without CAP_NET_RAW'
  if (state?.networkUnavailable) return 'has the condition NetworkUnavailable'
  if (state?.outOfService && !world.hasLegacySpeaker) return `is not ready and has the taint ${OUT_OF_SERVICE_TAINT}`
  if (state?.excluded && !world.ignoreExcludeLabel) {
    return 'carries the label node.kubernetes.io/exclude-from-external-load-balancers'
  }
  if (!ads.some(({ nodes }) => nodes.has(node))) return 'is selected by no L2Advertisement in force'
  if (!protocols.some((protocol) => canAnswer(node, protocol, qualification))) {
    const reasons = explainUnusable(node, protocols, qualification)
    if (reasons !== '') return `has no usable interface (${reasons})`
    const unplugged = unpluggedOn(node, { world, ads })
    if (unplugged.length > 0) return `has no carrier on ${list(unplugged)}`
    return 'has none of the interfaces that the L2Advertisement names'
  }
  if (serving && !serving.has(node)) return 'has no ready endpoint, which externalTrafficPolicy Local asks for'
  if (gate && failsGate(node, gate, world)) return `fails the health check ${wordsOf(gate)}, which others pass`
  return null
}

/** Whether a node is skipped because of its health. It never is if no other node is known to be better. */
export function failsGate(node: string, gate: Gate, { failing }: World): boolean {
  return failing?.get(gateKey(gate))?.has(node) ?? false
}

function wordsOf({ port, path }: Gate): string {
  return `on port ${port}${path === '/' ? '' : ` (${path})`}`
}

/** A node counts as able to answer unless it is known to have no advertised interface that is usable and has a carrier. */
function canAnswer(node: string, protocol: NeighborProtocol, { world, ads }: Qualification): boolean {
  const known = world.interfaces.get(node)
  const unusable = world.unusable?.get(node)?.filter((one) => one.protocol === protocol)
  if (unusable?.some(({ isNodeWide }) => isNodeWide)) return false
  const isUsable = (name: string) =>
    (known === undefined || known.has(name)) &&
    !isUnplugged(node, name, world) &&
    !unusable?.some((one) => one.name === name)
  return ads.some(({ nodes, interfaces }) => nodes.has(node) && (interfaces.length === 0 || interfaces.some(isUsable)))
}

/** The interfaces that the advertisements name for `node`, and that have no carrier there. */
export function unpluggedOn(node: string, { world, ads }: Pick<Qualification, 'world' | 'ads'>): readonly string[] {
  const named = new Set(ads.flatMap(({ nodes, interfaces }) => (nodes.has(node) ? interfaces : [])))
  return [...named].filter((name) => isUnplugged(node, name, world))
}

function isUnplugged(node: string, name: string, { unplugged, hasLegacySpeaker }: World): boolean {
  return !hasLegacySpeaker && unplugged?.get(node)?.has(name) === true
}
