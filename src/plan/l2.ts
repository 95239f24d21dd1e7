// SPDX-License-Identifier: Apache-2.0
/** Layer 2: at most one node answers ARP and NDP for the addresses of a Service. This decides whether a node does. */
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

/** `ahead`: the node that answers instead, if that is the reason; in a large ring any node that comes before this one. */
export type L2Plan = Readonly<{ announce: true; claims: readonly Claim[] }> | (Silence & Readonly<{ ahead?: string }>)

/** What `node` announces for this Service on Layer 2, or why it announces nothing. */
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

/** `order`: all nodes that could answer; `owner`: its first. Both are empty if an earlier rule excludes all nodes. */
export type Election = Readonly<{ owner: string | null; order: readonly string[] }>

/** Which node answers for this Service, and which ones would follow. `planL2` announces on the owner only. */
export function electL2(service: AnnouncedService, endpoints: readonly Endpoint[], world: World): Election {
  const contest = openContest(service, endpoints, world)
  const order = contest.ok ? rankingOf(ballotOf(contest)) : []
  return { owner: order[0] ?? null, order }
}

/** The decisions of all nodes for one Service on Layer 2: at most one announces, each other has its reason not to. */
export type L2Survey = Readonly<{
  announcer: Readonly<{ node: string; claims: readonly Claim[] }> | null
  /** The node that would answer if any node had the interfaces that the advertisements name. */
  heir: string | null
  reasonOf(node: string): SilenceReason
  /** What `announcer` rests on. */
  grounds(): readonly Ground[]
}>

/** `planL2` for all nodes at once, without messages: the election is held once and not once for each node. */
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

/** A Service that can be announced. Only the choice of the node is open. */
type Contest = Qualification & Entry & Readonly<{ ok: true; ips: readonly string[]; ip: string; pool: string }>
type Entry = Readonly<{ service: AnnouncedService; endpoints: readonly Endpoint[] }>

/** The part of the decision that is the same on every node. */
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

/** What the result of a whole election rests on. Whether a waiting node may answer depends on all other nodes. */
function groundsOf(owner: string | null, { service, endpoints, ads, serving, world }: Contest): readonly Ground[] {
  if (ads.length === 0) return []
  if (owner !== null && serving && serving.size <= FEW_SPEAKERS) return [...serving]
  return owner === null || world.seniority ? [ALL_NODES] : [owner, winsAgainst(owner, { service, endpoints })]
}

/** Holds the election between the owner and the node that has changed. */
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
 * The node that would answer if it had the interfaces that the advertisements name; null: there is another obstacle. It
 * is the one that reports that no node has them.
 */
function heirOf(contest: Contest): string | null {
  return winnerOf(
    ballotOf({
      ...contest,
      world: { ...contest.world, interfaces: new Map(), unplugged: new Map(), unusable: new Map() },
    }),
  )
}

/** One advertisement without `interfaces` allows all of them. */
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

/** The plan of `node` if the node `ahead` comes before it. */
function behind(ahead: string, fact: string, { node, contest }: Readonly<{ node: string; contest: Contest }>): L2Plan {
  const obstacle = obstacleOn(node, contest) ?? drawbackOf(node, ahead, contest)
  return { ...silence('notOwner', obstacle === null ? fact : `${fact}; ${node} ${obstacle}`), ahead }
}

/** Why `node`, which could answer, is a later choice than `owner`; null: only by the order of the election. */
function drawbackOf(node: string, owner: string, contest: Contest): string | null {
  const { world, isInNetwork, terminating, preferredProtocols } = contest
  if (isInNetwork?.(owner) && !isInNetwork(node)) return 'has no address in that network on an interface with a carrier'
  if (terminating.has(node) && !terminating.has(owner)) return 'has only terminating endpoints'
  if (lacksProtocol(node, contest) && !lacksProtocol(owner, contest))
    return `cannot answer for both address families (${explainUnusable(node, preferredProtocols, contest)})`
  if (world.drained?.has(node)) return 'is drained'
  return world.seniority?.get(node)?.waits ? 'waits after its return' : null
}
