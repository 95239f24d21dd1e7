// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb explain` for addresses, pools, BGP peers and nodes. */

import {
  buildFact,
  type ExplainFact,
  type ExplainStep,
  ROUTER_POLICY_LIMIT,
} from '../../diagnostics/explain-response.ts'
import {
  canNodeAnnounce,
  listBgpOnlyNodes,
  listNodeOptOutReasons,
  stripFixCommand,
} from '../../diagnostics/status-findings.ts'
import {
  type BgpSessionStatusRow,
  describeServiceState,
  formatNextFreeAddresses,
  formatPoolUtilization,
  type PoolStatusRow,
  type ServiceStatusRow,
} from '../../diagnostics/status-response.ts'
import { isDataPathFailure } from '../../findings/data-path-result.ts'
import { formatObjectLabel, type ObjectLabel } from '../../findings/finding.ts'
import { parseAllocationRequest } from '../../ipam/allocation-request.ts'
import { describeExcludedAddress, type ExcludedAddress } from '../../ipam/infrastructure-addresses.ts'
import { isAutoAssignable } from '../../ipam/pool-selection.ts'
import { getStatusAddresses } from '../../ipam/service-address-index.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { capitalize } from '../../lib/sentences.ts'
import { getConfigPart } from '../../model/config/config-error-scope.ts'
import { formatList } from '../../model/message-format.ts'
import type { Node } from '../../model/node/node.ts'
import type { Peer } from '../../model/peer/peer.ts'
import type { Pool } from '../../model/pool/pool.ts'
import { describeLoadBalancerClass } from '../../model/service/service.ts'
import { compareIp, formatIp, parseIp } from '../../net/ip.ts'
import type { ExplainContext, Explanation } from './explain-types.ts'
import { DIAGNOSTICS_FEATURES } from './features.ts'

const EMPTY_EXPLANATION = { concerns: [], code: null, since: null, history: [], remediation: null } as const
/** Maximum number of Services that an explanation lists individually. */
const MAX_LISTED_SERVICES = 10
const MAX_LISTED_ADDRESSES = 32

/** BGP does not tell a speaker whether its routes were accepted. */
export const IMPORT_POLICY_STEP = { title: 'Not checked', facts: [buildFact('note', ROUTER_POLICY_LIMIT)] }

/** Explains which pool contains an address and which Services or hosts use it. `ip` must be in canonical form. */
export function explainAddress(ip: string, { view, status, explainProbe }: ExplainContext): Explanation {
  const { model } = view.configuration
  const parsed = parseIp(ip)
  const pool = parsed && model?.poolIndex.find(parsed)
  const users = status.services.filter(({ addresses }) => addresses.includes(ip))
  const vipOwners = status.controlPlane?.find(({ address }) => address === ip)?.owners
  const excluded = view.getExcludedAddresses().get(ip)
  const reservations = status.reservations?.filter(({ addresses }) => addresses.includes(ip)) ?? []
  const foreign = buildForeignServiceFacts(view, (address) => address === ip)
  const holders = [...users.map(({ service }) => service), ...foreign.map(({ subject }) => subject)]

  const poolClause = pool ? `in pool ${pool.name}` : 'in no pool'
  const verb = holders.length === 1 ? 'has' : 'have'
  const holderClause = holders.length === 0 ? 'no Service has it' : `${formatList(holders)} ${verb} it`
  const otherUses = [...(excluded ? [excluded] : []), ...reservations.slice(0, MAX_LISTED_SERVICES)]
  const otherUseClauses = otherUses.map(({ description }) => `. It is ${description}`)
  const summary = `it is ${poolClause}, and ${holderClause}${otherUseClauses.join('')}`

  const concerns: ObjectLabel[] = [
    ...holders.map((key) => `Service ${key}` as const),
    ...reservations.map(({ name }) => `AddressReservation ${name}` as const),
  ]
  if (pool && excluded?.kind === 'node') concerns.push(`IPAddressPool ${pool.name}`)

  const steps: ExplainStep[] = []
  if (holders.length > 0) steps.push({ title: 'Services', facts: buildServiceFacts(users, foreign) })
  if (explainProbe) steps.push(explainProbe(users, vipOwners))

  return { ...EMPTY_EXPLANATION, summary, concerns, network: users[0], steps }
}

/**
 * Builds the `metallb explain` report for a pool: its usage, its advertisements, other users of its addresses, and the
 * Services waiting for it.
 */
export function explainPool(pool: Pool, { view, status }: ExplainContext): Explanation {
  if (pool.blocks.length === 0 && pool.overlapsWith) return explainReplaced(pool.overlapsWith, 'addresses')

  const { model } = view.configuration
  const ads = [
    ...(model?.l2ByPool.get(pool.name) ?? []).map((ad) => ({ kind: 'L2Advertisement' as const, ...ad })),
    ...(model?.bgpByPool.get(pool.name) ?? []).map((ad) => ({ kind: 'BGPAdvertisement' as const, ...ad })),
  ]

  const { services } = status
  const assigned = services.filter((row) => row.pool === pool.name)
  const waiting = services.flatMap((row) => (listAwaitedPools(row, [pool], view).length > 0 ? row.service : []))
  // The findings say why they wait.
  const waitingFacts = waiting.length > 0 ? [buildFact('problem', 'waiting for an address', formatList(waiting))] : []
  const foreign = buildForeignServiceFacts(view, (address) => {
    const ip = parseIp(address)
    return ip !== undefined && model?.poolIndex.find(ip) === pool
  })

  const usedByOthers = [...view.getExcludedAddresses().values()]
    .filter(({ ip, kind }) => kind !== 'network' && model?.poolIndex.find(ip) === pool)
    .toSorted((a, b) => compareIp(a.ip, b.ip))
  // Weak hints come last, because a router with proxy ARP also replies for unused addresses.
  const inUse = [...usedByOthers.filter(({ isWeak }) => !isWeak), ...usedByOthers.filter(({ isWeak }) => isWeak)]

  const poolRow = status.pools.find(({ name }) => name === pool.name)
  const adsWithoutNodes = ads.filter(({ nodes }) => nodes.size === 0)
  return {
    ...EMPTY_EXPLANATION,
    summary: summarizePool(pool, poolRow, inUse),
    concerns: [
      `IPAddressPool ${pool.name}`,
      ...adsWithoutNodes.map(({ kind, name }) => `${kind} ${name}` as const),
      ...waiting.map((service) => `Service ${service}` as const),
    ],
    network: { pool: pool.name },
    steps: [
      { title: 'Announced', facts: describeAdvertisements(pool, ads, view) },
      ...DIAGNOSTICS_FEATURES.flatMap((feature) => feature.explainPool?.(pool, status, ads) ?? []),
      { title: 'Services', facts: [...waitingFacts, ...buildServiceFacts(assigned, foreign)] },
      ...(inUse.length === 0 ? [] : [{ title: 'Used by others', facts: describeInUse(inUse) }]),
    ],
  }
}

/** `inUse` are the addresses of the pool that something other than a Service uses. */
function summarizePool(pool: Pool, row: PoolStatusRow | undefined, inUse: readonly ExcludedAddress[]): string {
  const usages: string[] = []
  if (row?.ipv4) usages.push(formatPoolUtilization(row.ipv4, 'IPv4'))
  if (row?.ipv6) usages.push(formatPoolUtilization(row.ipv6, 'IPv6'))

  const clauses = [usages.join(', ')]
  if (!pool.autoAssign) clauses.push('only Services that name the pool get its addresses')
  if (inUse[0]) {
    const andMore = inUse.length > 1 ? ` (and ${inUse.length - 1} more, see below)` : ''
    clauses.push(`${describeExcludedAddress(inUse[0])}${andMore}`)
  }
  if (row) clauses.push(formatNextFreeAddresses(row))

  const sentences = clauses.filter(Boolean).map((text, index) => (index === 0 ? text : capitalize(text)))
  return sentences.join('. ')
}

function describeAdvertisements(
  pool: Pool,
  ads: readonly Readonly<{ kind: string; name: string; nodes: ReadonlySet<string> }>[],
  { unreadable }: ExplainContext['view'],
): readonly ExplainFact[] {
  if (ads.length === 0) {
    const text = 'no L2Advertisement or BGPAdvertisement selects this pool'
    return [{ ...buildFact(pool.allowsNoAdvertisement ? 'note' : 'problem', text), restates: 'unadvertisedPool' }]
  }

  return ads.map(({ kind, name, nodes: { size } }) => {
    const subject = `${kind} ${name}`
    if (unreadable?.Node !== undefined) return buildFact('note', 'the nodes that it selects are unknown', subject)
    return buildFact(size > 0 ? 'ok' : 'problem', `selects ${formatPluralizedCount(size, 'node')}`, subject)
  })
}

/**
 * Returns a fact for each externally used address of a pool, with its user and the condition under which it would be
 * allocated.
 */
function describeInUse(inUse: readonly ExcludedAddress[]): readonly ExplainFact[] {
  const facts = inUse.slice(0, MAX_LISTED_ADDRESSES).map(({ ip, kind, description }): ExplainFact => {
    const rule =
      kind === 'hint' ? 'allocated only if no other address of the pool is free' : 'allocated only on request'
    return buildFact('note', `${description} (${rule})`, formatIp(ip))
  })
  const omitted = inUse.length - facts.length
  return omitted > 0 ? [...facts, buildFact('note', `and ${omitted} more`)] : facts
}

/** Builds the `metallb explain` report for a BGPPeer from the session states that the speakers report. */
export function explainPeer(
  { name, nodes, overlapsWith, dynamicAddress }: Peer,
  { status }: ExplainContext,
): Explanation {
  if (nodes.size === 0 && overlapsWith) return explainReplaced(overlapsWith, 'sessions')

  const sessions = status.sessions?.filter(({ peer }) => peer === name) ?? null
  const up = sessions?.filter(({ state }) => state === 'Established').length ?? 0
  const reportingNodes = new Set(sessions?.map(({ node }) => node))
  const unreportedNodes = sessions ? new Set(nodes).difference(reportingNodes) : []

  const sessionFindings = status.findings.filter(
    ({ code, concerns = [] }) => code === 'noSession' && concerns.includes(`BGPPeer ${name}`),
  )
  const objectsWithFinding = new Set(sessionFindings.flatMap(({ concerns = [] }) => concerns))
  const facts = (sessions ?? []).map((row) => {
    const fact = buildSessionFact(row, { hasFinding: objectsWithFinding.has(`Node ${row.node}`) })
    return dynamicAddress ? addGateway(fact, row, dynamicAddress) : fact
  })

  const steps: ExplainStep[] = []
  if (facts.length > 0) steps.push({ title: 'Sessions', facts })
  if (up > 0) steps.push(IMPORT_POLICY_STEP)

  // A node with several default gateways has a session with each.
  const total = nodes.size + facts.length - reportingNodes.size
  const summary = sessions ? `${up} of ${total} sessions are established` : 'the state of its sessions is unknown'
  return {
    ...EMPTY_EXPLANATION,
    summary: nodes.size === 0 ? 'it selects no node' : summary,
    concerns: [`BGPPeer ${name}`, ...Array.from(unreportedNodes, (node) => `Node ${node}` as const)],
    steps,
  }
}

/**
 * Explains a pool or peer whose current spec is not applied, because of its own error or one in another object. The
 * daemons may still use an earlier spec, which the CLI cannot rebuild without a peer's password. Returns null if there
 * is no such object.
 */
export function explainInvalidObject(
  { kind, name }: Readonly<{ kind: string; name: string }>,
  { view: { configuration }, status }: ExplainContext,
): Explanation | null {
  const part = getConfigPart({ kind })
  const errors = configuration.problems.filter(
    ({ severity, object }) => severity === 'error' && getConfigPart(object) === part,
  )
  const ownProblems = configuration.problems.filter(({ object }) => object.kind === kind && object.name === name)
  const exists = configuration.objects.some((object) => object.kind === kind && object.metadata.name === name)
  if (ownProblems.length === 0 && !exists) return null

  const causes = ownProblems.length > 0 ? ownProblems : errors
  const culprit = ownProblems.length > 0 ? `this ${kind}` : 'another object'

  const sessions = (status.sessions ?? []).filter(({ peer }) => kind === 'BGPPeer' && peer === name)
  const established = sessions.filter(({ state }) => state === 'Established').length
  const sessionClause =
    established > 0 ? `, but ${established} of ${sessions.length} reported sessions are established` : ''
  const facts = sessions.map((row) => buildSessionFact(row, { hasFinding: false }))

  return {
    ...EMPTY_EXPLANATION,
    summary: `the current spec is not applied because ${culprit} has a problem${sessionClause}`,
    concerns: causes.map(({ object }) => formatObjectLabel(object)),
    steps: facts.length === 0 ? [] : [{ title: 'Sessions', facts }],
  }
}

function explainReplaced(by: readonly string[], what: string): Explanation {
  return { ...EMPTY_EXPLANATION, summary: `${formatList(by)} replaced it, and took over all its ${what}`, steps: [] }
}

/**
 * Builds the fact about one BGP session. `hasFinding` means that a finding already names the session. The session of a
 * drained or restarting node never has a finding.
 */
function buildSessionFact(
  { node, state, bfd, message }: BgpSessionStatusRow,
  { hasFinding }: Readonly<{ hasFinding: boolean }>,
): ExplainFact {
  const text = message === '' ? state : `${state}: ${message}`
  if (state !== 'Established') {
    return { ...buildFact('problem', text, node), ...(hasFinding && { restates: 'noSession' }) }
  }
  if (bfd === 'down') return buildFact('problem', 'Established, but its BFD session is down', node)
  return buildFact(message === '' ? 'ok' : 'note', text, node)
}

/** Names the gateway in the fact about a session. Without one, `router` repeats `dynamicAddress`, and the fact says why. */
function addGateway(fact: ExplainFact, { router }: BgpSessionStatusRow, dynamicAddress: string): ExplainFact {
  return router === dynamicAddress ? fact : { ...fact, text: `default gateway ${router}: ${fact.text}` }
}

function listGatewaySteps(node: string, { view, status }: ExplainContext): Explanation['steps'] {
  const sessions = status.sessions?.filter((row) => row.node === node) ?? []
  const facts = sessions.flatMap((row) => {
    const dynamicAddress = view.configuration.model?.peers.find(({ name }) => name === row.peer)?.dynamicAddress
    if (!dynamicAddress) return []

    const fact = buildSessionFact(row, { hasFinding: false })
    return { ...addGateway(fact, row, dynamicAddress), subject: `BGPPeer ${row.peer}` }
  })
  return facts.length === 0 ? [] : [{ title: 'Gateways', facts }]
}

/** Explains whether a node can announce addresses, and which Services it announces. */
export function explainNode({ name }: Node, context: ExplainContext): Explanation {
  const { status } = context
  const row = status.nodes.find((node) => node.name === name)
  const services = status.services.filter(({ announcers }) => announcers?.some(({ node }) => node === name))
  const failing = status.services.flatMap(({ service, dataPath }) =>
    dataPath?.some(({ node, outcome }) => node === name && isDataPathFailure(outcome)) ? service : [],
  )

  const concerns = [`Node ${name}` as const, ...failing.map((service) => `Service ${service}` as const)]
  const serviceSteps = services.length === 0 ? [] : [{ title: 'Services', facts: buildServiceFacts(services) }]
  const steps = [...serviceSteps, ...listGatewaySteps(name, context)]

  if (!row || !canNodeAnnounce(row)) {
    const optOutReasons = row ? listNodeOptOutReasons(row) : []
    const reasons = row?.unresponsive ? ['does not answer the other speakers'] : optOutReasons
    const reason = reasons.length === 0 ? '' : `, because it ${formatList(reasons)}`
    return { ...EMPTY_EXPLANATION, summary: `it takes no new addresses${reason}`, concerns, steps }
  }

  const isBgpOnly = listBgpOnlyNodes(status.findings).has(name)
  const limit = isBgpOnly ? ' only by BGP' : ''
  const announcesClause = row.announces ? `, and announces ${formatPluralizedCount(services.length, 'Service')}` : ''
  const failureClause = failing.length === 0 ? '' : `, but probes of ${formatList(failing)} fail through it`
  const summary = `it can announce addresses${limit}${announcesClause}${failureClause}`

  const featureSteps = listFeatureSteps(name, isBgpOnly, context)
  return { ...EMPTY_EXPLANATION, summary, concerns, steps: [...steps, ...featureSteps] }
}

function listFeatureSteps(node: string, isBgpOnly: boolean, { view, cluster }: ExplainContext): Explanation['steps'] {
  const state = cluster.states?.find((candidate) => candidate.node === node)
  if (!state || cluster.speakers?.get(node)?.isUpstream) return []

  const isSelected = view.configuration.model?.l2ByPool.values().some((ads) => ads.some(({ nodes }) => nodes.has(node)))
  const layer2Features = isSelected && !isBgpOnly ? DIAGNOSTICS_FEATURES : []
  return [
    ...layer2Features.flatMap(
      (feature) => feature.explainLayer2Node?.(state, cluster.standings.get(node), cluster.speakers?.get(node)) ?? [],
    ),
    ...DIAGNOSTICS_FEATURES.flatMap((feature) => feature.explainNode?.(state, view) ?? []),
  ]
}

function buildServiceFacts(
  rows: readonly ServiceStatusRow[],
  foreign: readonly ExplainFact[] = [],
): readonly ExplainFact[] {
  const handled = rows
    .slice(0, MAX_LISTED_SERVICES)
    .map(stripFixCommand)
    .map((row): ExplainFact => {
      const { service, state, addresses, message, code } = row
      const stateWords = describeServiceState(row)
        .replaceAll(/\B[A-Z]/g, ' $&')
        .toLowerCase()
      const summary = [addresses.join(' '), stateWords].filter(Boolean).join(', ')
      const text = message === '' ? summary : `${summary}. ${message}`
      const isServedElsewhere = state === 'Standby' || state === 'AdvertisedExternally'
      const result = message === '' ? 'ok' : 'problem'
      return {
        ...(code !== null && { restates: code }),
        ...buildFact(isServedElsewhere ? 'note' : result, text, service),
      }
    })

  const facts = [...handled, ...foreign].slice(0, MAX_LISTED_SERVICES)
  const omitted = rows.length + foreign.length - MAX_LISTED_SERVICES
  return omitted > 0 ? [...facts, buildFact('note', `and ${omitted} more`)] : facts
}

/** Returns a fact for each Service of another class whose status has an address that satisfies `matches`. */
function buildForeignServiceFacts(
  { services }: ExplainContext['view'],
  matches: (address: string) => boolean,
): readonly ExplainFact[] {
  return [...services.foreign.values()].flatMap(({ service }) => {
    const addresses = getStatusAddresses(service).filter(matches)
    const text = `${addresses.join(' ')}, from another controller (${describeLoadBalancerClass(service)})`
    return addresses.length === 0 ? [] : buildFact('note', text, service.key)
  })
}

/** Returns those of `pools` that a pending Service requests, by name or by an address, or could get an address from. */
export function listAwaitedPools(
  { service: key, state, code }: ServiceStatusRow,
  pools: readonly Pool[],
  view: ExplainContext['view'],
): readonly Pool[] {
  const service = state === 'Pending' ? view.services.get(key)?.service : undefined
  const { model } = view.configuration
  if (!service || !model) return []

  const findPool = model.poolIndex.find.bind(model.poolIndex)
  const { pool: requestedPool, requested } = parseAllocationRequest(service, { findPool })

  return pools.filter((pool) => {
    if (requestedPool === pool.name) return true
    if (!requested.ok) return false
    if (requested.ips.length > 0) return requested.ips.some((ip) => findPool(ip) === pool)

    const requestsAnotherPool = requestedPool !== ''
    if (requestsAnotherPool) return false

    // The Service requests neither a pool nor an address. If it is pending because `autoAssign` is off, it waits for
    // each pool that has `autoAssign: false`.
    return code === 'autoAssignOff' ? !pool.autoAssign : isAutoAssignable(pool, service)
  })
}
