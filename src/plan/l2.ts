// SPDX-License-Identifier: Apache-2.0
/**
 * Plans the Layer 2 announcements of one node for one Service. At most one node answers ARP and NDP for a Service's
 * addresses.
 */
import type { Claim } from '../l2/claims.ts'
import type { L2Advertisement } from '../model/advertisement.ts'
import { hasAnnotation } from '../model/annotations.ts'
import type { Endpoint } from '../model/endpoint.ts'
import { matchesAny } from '../model/selector.ts'
import type { AnnouncedService } from '../model/service.ts'
import { list } from '../model/wording.ts'
import { nodeAheadOf } from './ahead.ts'
import { whyNotOnLayer2 } from './clusters.ts'
import { type Ballot, rankingOf, winnerOf } from './election.ts'
import {
  candidatesOf,
  explainUnusable,
  holdingOf,
  lacksProtocol,
  obstacleOn,
  type Qualification,
  qualify,
  type Silenced,
  silenced,
  unpluggedOn,
} from './eligibility.ts'
import { ALL_NODES, FEW_SPEAKERS } from './grounds.ts'
import { type Silence, type SilenceReason, silence } from './silence.ts'
import type { Ground, GroundTest, Site, World } from './world.ts'

/**
 * A node's Layer 2 claims for a Service, or the reason why it announces none. If it lost the election, `outrankedBy` is
 * the owner, or in a large cluster any higher-ranked node.
 */
export type L2Plan = Readonly<{ announce: true; claims: readonly Claim[] }> | (Silence & Readonly<{ ahead?: string }>)

/** Returns the addresses that a node announces for a Service on Layer 2, or the reason why it announces none. */
export function planL2(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): L2Plan {
  const { world, node, restsOn } = site
  const contest = openContest(service, endpoints, world)
  if (!contest.ok) return contest.silence
  const mine = contest.ads.filter(({ nodes }) => nodes.has(node))
  if (mine.length === 0) return silence('noMatchingAdvertisement', nobodySelects(node, service, contest))
  const ahead = nodeAheadOf(node, contest)
  if (ahead !== null) {
    restsOn?.(ahead)
    return behind(ahead, `node ${ahead} comes before ${node} for ${contest.ip}`, { node, contest })
  }
  const owner = winnerOf(ballotOf(contest))
  restsOn?.(...groundsOf(owner, contest))
  if (owner === null && heirOf(contest) === node)
    return silence('announceFailed', withoutInterface(node, { ...contest, ads: mine }))
  if (owner === null) return silence('notOwner', nobodyCan(contest))
  if (owner !== node) return behind(owner, `node ${owner} answers for ${contest.ip}`, { node, contest })
  const interfaces = interfacesOf(mine)
  return { announce: true, claims: contest.ips.map((ip) => ({ ip, interfaces })) }
}

/**
 * Result of a Layer 2 election. `order` ranks all candidates, and `owner` is the first. They are empty and null if an
 * earlier rule excludes all nodes.
 */
export type Election = Readonly<{ owner: string | null; order: readonly string[] }>

/**
 * Runs the Layer 2 election for a Service and returns the owner and the failover order. `planL2` announces only on the
 * owner.
 */
export function electL2(service: AnnouncedService, endpoints: readonly Endpoint[], world: World): Election {
  const contest = openContest(service, endpoints, world)
  const order = contest.ok ? rankingOf(ballotOf(contest)) : []
  return { owner: order[0] ?? null, order }
}

/**
 * The Layer 2 decisions of all nodes for one Service: at most one announces, and every other node has a skip reason.
 */
export type L2Survey = Readonly<{
  announcer: Readonly<{ node: string; claims: readonly Claim[] }> | null
  /** The node that would announce if any node had the interfaces that the advertisements name. */
  heir: string | null
  reasonOf(node: string): SilenceReason
  /** Returns the nodes and predicates on which `announcer` depends. */
  grounds(): readonly Ground[]
}>

/**
 * Computes the `planL2` decision for all nodes at once, without messages. The election runs once instead of once per
 * node.
 */
export function surveyL2(service: AnnouncedService, endpoints: readonly Endpoint[], world: World): L2Survey {
  const contest = openContest(service, endpoints, world)
  if (!contest.ok) return { announcer: null, heir: null, reasonOf: () => contest.silence.reason, grounds: () => [] }
  const { ads, ips } = contest
  const node = winnerOf(ballotOf(contest))
  const heir = node === null ? heirOf(contest) : null
  const interfaces = interfacesOf(ads.filter(({ nodes }) => node !== null && nodes.has(node)))
  return {
    announcer: node === null ? null : { node, claims: ips.map((ip) => ({ ip, interfaces })) },
    heir,
    grounds: () => groundsOf(node, contest),
    reasonOf(other) {
      if (other === heir) return 'announceFailed'
      return ads.some(({ nodes }) => nodes.has(other)) ? 'notOwner' : 'noMatchingAdvertisement'
    },
  }
}

/** State of the Layer 2 election for a Service that can be announced, so that only the node remains to be chosen. */
type Contest = Qualification & Entry & Readonly<{ ok: true; ips: readonly string[]; ip: string; pool: string }>
type Entry = Readonly<{ service: AnnouncedService; endpoints: readonly Endpoint[] }>

/** Evaluates the part of the Layer 2 decision that is the same on every node. */
function openContest(service: AnnouncedService, endpoints: readonly Endpoint[], world: World): Contest | Silenced {
  const holding = holdingOf(service, world.model)
  if (!holding.ok) return holding
  const shared = whyNotOnLayer2(service, holding)
  if (shared) return { ok: false, silence: shared }
  const { ips, ip, pool } = holding
  if (!endpoints.some(({ canServe }) => canServe)) {
    return silenced('notOwner', `${service.key} has no endpoint that can serve, so no node answers for it`)
  }
  const ads = (world.model.l2ByPool.get(pool.name) ?? []).filter((ad) =>
    matchesAny(ad.serviceSelectors, service.labels),
  )
  const selective = ads.find(({ serviceSelectors }) => serviceSelectors.length > 0)
  if (selective && hasAnnotation(service, 'allow-shared-ip')) {
    return silenced('sharedIPWithServiceSelector', sharingForbidden(service, selective))
  }
  return {
    ok: true,
    service,
    endpoints,
    ips: [...ips.keys()],
    ip,
    pool: pool.name,
    ...qualify(service, endpoints, { world, ads, holding }),
  }
}

/**
 * Returns the dependencies of a full election's result. With failback enabled, whether a node in hold-down may announce
 * depends on all other nodes.
 */
function groundsOf(owner: string | null, { service, endpoints, ads, serving, world }: Contest): readonly Ground[] {
  if (ads.length === 0) return []
  if (owner !== null && serving && serving.size <= FEW_SPEAKERS) return [...serving]
  return owner === null || world.seniority ? [ALL_NODES] : [owner, winsAgainst(owner, { service, endpoints })]
}

/**
 * Returns a predicate that reruns the election between the owner and a changed node, and reports whether the owner
 * loses.
 */
function winsAgainst(owner: string, { service, endpoints }: Entry): GroundTest {
  return (node, world) => {
    if (!world.speakers.has(node)) return false
    return surveyL2(service, endpoints, { ...world, speakers: new Set([owner, node]) }).announcer?.node !== owner
  }
}

function ballotOf(contest: Contest): Ballot {
  const { ads, ip, world } = contest
  const { drained, unaware } = world
  return {
    candidates: candidatesOf(contest),
    ads,
    ip,
    ...(drained && { drained, unaware }),
  }
}

/**
 * Returns the node that would announce if it had the interfaces that the advertisements name, or null if something else
 * prevents it. That node reports that no node has the interfaces.
 */
function heirOf(contest: Contest): string | null {
  return winnerOf(
    ballotOf({
      ...contest,
      world: { ...contest.world, interfaces: new Map(), unplugged: new Map(), unusable: new Map() },
    }),
  )
}

/** Returns the sorted union of the advertisements' interfaces, or 'all' if any advertisement has no `interfaces`. */
function interfacesOf(ads: readonly L2Advertisement[]): Claim['interfaces'] {
  if (ads.some(({ interfaces }) => interfaces.length === 0)) return 'all'
  return [...new Set(ads.flatMap(({ interfaces }) => interfaces))].toSorted()
}

function sharingForbidden({ key }: AnnouncedService, { name }: L2Advertisement): string {
  return (
    `${key} carries the annotation allow-shared-ip, but L2Advertisement ${name} has serviceSelectors, ` +
    'which could give one address to two nodes; remove one of them'
  )
}

function nobodySelects(node: string, { key }: AnnouncedService, { ads, pool, world }: Contest): string {
  const names = list(ads.map(({ name }) => name))
  if (names !== '') return `no nodeSelectors of ${names} (L2Advertisements for ${key}) select node ${node}`
  const known = world.model.l2ByPool.get(pool) ?? []
  if (known.length === 0) return `no L2Advertisement selects pool ${pool}, whose address ${key} holds`
  return `no serviceSelectors of ${list(known.map(({ name }) => name))} (L2Advertisements of pool ${pool}) select ${key}`
}

function withoutInterface(node: string, contest: Contest): string {
  const { ads, ip, protocols } = contest
  const reasons = explainUnusable(node, protocols, contest)
  if (reasons !== '') return `no node that could answer for ${ip} has a usable interface: on ${node}, ${reasons}`
  const interfaces = interfacesOf(ads)
  const named = interfaces === 'all' ? [] : interfaces
  const names = list(ads.map(({ name }) => name))
  const what = unpluggedOn(node, contest).length > 0 ? 'a carrier on interface' : 'interface'
  return `no node that could answer for ${ip} has ${what} ${list(named)}, which L2Advertisement ${names} asks for`
}

function nobodyCan(contest: Contest): string {
  const nodes = new Set(contest.ads.flatMap((ad) => [...ad.nodes]))
  const obstacles = [...nodes].toSorted().map((name) => `${name} ${obstacleOn(name, contest)}`)
  return `no node can answer for ${contest.ip}: ${list(obstacles)}`
}

/** Builds the `notOwner` plan for a node that another node outranks. */
function behind(ahead: string, fact: string, { node, contest }: Readonly<{ node: string; contest: Contest }>): L2Plan {
  const obstacle = obstacleOn(node, contest) ?? drawbackOf(node, ahead, contest)
  return { ...silence('notOwner', obstacle === null ? fact : `${fact}; ${node} ${obstacle}`), ahead }
}

/** Explains why an eligible node ranks below `owner`. Returns null if only the election order decides. */
function drawbackOf(node: string, owner: string, contest: Contest): string | null {
  const { world, isInNetwork, terminating, preferredProtocols } = contest
  if (isInNetwork?.(owner) && !isInNetwork(node)) return 'has no address in that network on an interface with a carrier'
  if (terminating.has(node) && !terminating.has(owner)) return 'has only terminating endpoints'
  if (lacksProtocol(node, contest) && !lacksProtocol(owner, contest))
    return `cannot answer for both address families (${explainUnusable(node, preferredProtocols, contest)})`
  if (world.drained?.has(node)) return 'is drained'
  return world.seniority?.get(node)?.waits ? 'waits after its return' : null
}
