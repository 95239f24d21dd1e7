// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the preconditions for announcing a Service, and the rules that make a node eligible to announce it on
 * Layer 2.
 */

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

/**
 * The addresses of a Service, all from one pool, keyed by canonical text in the order of its status. `ip` is the first
 * address.
 */
export type HeldAddresses = Readonly<{ ok: true; ips: ReadonlyMap<string, Ip>; ip: string; pool: Pool }>

/** Result for a Service that no node announces, for a reason that does not depend on the node. */
export type Silenced = Readonly<{ ok: false; silence: Silence }>

/** Builds the result for a Service that no node announces, with a reason code and a message. */
export function silenced(reason: SilenceReason, message: string): Silenced {
  return { ok: false, silence: silence(reason, message) }
}

/**
 * Validates the preconditions that Layer 2 and BGP share, and returns the Service's addresses and pool, or a skip
 * reason. The pool lookup ignores avoidBuggyIPs.
 */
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

/**
 * Returns a truncated field of the Service that affects how it is announced. Labels matter only if an advertisement has
 * serviceSelectors.
 */
function findUnknownField(service: AnnouncedService, { name }: Pool, model: Model): LimitedField | undefined {
  if (!service.truncated) return undefined
  const ads = [...(model.l2ByPool.get(name) ?? []), ...(model.bgpByPool.get(name) ?? [])]
  const labels = ads.some(({ serviceSelectors }) => serviceSelectors.length > 0) ? (['metadata.labels'] as const) : []
  return findTruncated(service, 'metadata.annotations', 'status.loadBalancer.ingress', ...labels)
}

/** Input of the rules that decide which nodes are eligible to announce a Service on Layer 2. */
export type Qualification = Readonly<{
  world: World
  /** The pool's advertisements that select the Service, on any node. */
  ads: readonly L2Advertisement[]
  /** Nodes with an endpoint that can serve, or null if endpoint location does not matter (policy Cluster). */
  serving: ReadonlySet<string> | null
  /** The subset of `serving` that has only terminating endpoints. */
  terminating: ReadonlySet<string>
  /** The Service's health check, which each node runs against itself, or null if there is none. */
  gate: Gate | null
  /**
   * Reports whether a node has an address in the subnet of the Service's address. It is null if subnets are ignored.
   */
  isInNetwork: ((node: string) => boolean) | null
  /** The protocols of the Service's addresses. A candidate must be able to answer at least one of them. */
  protocols: readonly NeighborProtocol[]
  /** A node that can answer all of these protocols is preferred to one that cannot. */
  preferredProtocols: readonly NeighborProtocol[]
}>

/**
 * Builds the input of the Layer 2 eligibility rules for a Service. Endpoint location matters only for
 * externalTrafficPolicy Local.
 */
export function qualify(
  service: AnnouncedService,
  endpoints: readonly Endpoint[],
  { world, ads, holding }: Pick<Qualification, 'world' | 'ads'> & Readonly<{ holding: HeldAddresses }>,
): Qualification {
  const gate = world.mixedGates?.has(holding.ip) ? null : gateOf(service)
  // As in the election, only the first address is used, because Services that share it must get the same node.
  const first = holding.ips.get(holding.ip)
  const isInNetwork = (first && !world.hasLegacySpeaker && world.networks?.around(first)) || null
  const protocols = [...holding.ips.keys()].map(protocolOf)
  // A single-stack and a dual-stack Service can share an address, so both use the families of their pool.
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
 * Returns the eligible nodes with the lowest penalty, in no particular order. The subnet rule and the health check
 * never exclude all nodes: a condition that no remaining node meets is ignored.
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

/** Removes nodes in failback hold-down if a node that joined earlier is a candidate and is not drained. */
function withoutWaiting(nodes: string[], { seniority, drained }: World): string[] {
  if (!seniority) return nodes
  const turnOf = (node: string) => seniority.get(node)?.turn ?? 0
  const earliest = nodes.reduce((least, node) => (drained?.has(node) ? least : Math.min(least, turnOf(node))), Infinity)
  return nodes.filter((node) => !seniority.get(node)?.waits || turnOf(node) <= earliest)
}

/**
 * Returns a function that computes a node's penalty in the Layer 2 election. In descending weight, a node is penalized
 * for being outside the subnet, having only terminating endpoints, not supporting one address family, and failing the
 * health check. The health check weighs least because it lags: for some seconds it still passes for a terminating Pod,
 * and still fails for a new one.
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

/** Reports whether a node has published that it cannot answer one of the preferred protocols (ARP or NDP). */
export function lacksProtocol(node: string, qualification: Qualification): boolean {
  const { world, preferredProtocols } = qualification
  return world.unusable?.has(node) === true && !preferredProtocols.every((one) => canAnswer(node, one, qualification))
}

/**
 * Explains why a node cannot use the advertised interfaces for the given protocols. Returns '' if it reports no
 * unusable interface.
 */
export function explainUnusable(
  node: string,
  protocols: readonly NeighborProtocol[],
  { world, ads }: Qualification,
): string {
  const unusable = world.unusable?.get(node) ?? []
  return describeUnusable(ads.flatMap((ad) => (ad.nodes.has(node) ? filterUnusable(unusable, ad, protocols) : [])))
}

/**
 * Returns why a node is not eligible to announce a Service on Layer 2, as a phrase that follows the node's name ("has
 * no live speaker"). Returns null if it is eligible.
 */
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

/** Reports whether a node fails a Service's health check. It is always false if no other node is known to pass. */
export function failsGate(node: string, gate: Gate, { failing }: World): boolean {
  return failing?.get(gateKey(gate))?.has(node) ?? false
}

function wordsOf({ port, path }: Gate): string {
  return `on port ${port}${path === '/' ? '' : ` (${path})`}`
}

/**
 * Reports whether a node can answer a protocol. It is assumed to unless it is known to have no advertised interface
 * that is usable and has carrier.
 */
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

/** Returns the interfaces that the advertisements name for a node and that have no carrier on that node. */
export function unpluggedOn(node: string, { world, ads }: Pick<Qualification, 'world' | 'ads'>): readonly string[] {
  const named = new Set(ads.flatMap(({ nodes, interfaces }) => (nodes.has(node) ? interfaces : [])))
  return [...named].filter((name) => isUnplugged(node, name, world))
}

function isUnplugged(node: string, name: string, { unplugged, hasLegacySpeaker }: World): boolean {
  return !hasLegacySpeaker && unplugged?.get(node)?.has(name) === true
}
