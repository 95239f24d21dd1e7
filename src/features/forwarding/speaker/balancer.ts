// SPDX-License-Identifier: Apache-2.0
/** Keeps the buckets of this node's balanced addresses up to date, with the delays that protect open connections. */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { getTenantOfKey, TenantQuota } from '../../../lib/tenant-fair-share.ts'
import { type IpFamily, isSameIp } from '../../../net/ip.ts'
import type { BucketTargets } from '../../../nftables-agent/agent-protocol.ts'
import { isAgentMissing } from '../../../plan/last-resort.ts'
import type { ForwardingMetadata } from '../../../plan/members/forwarding-metadata.ts'
import type { OnLinkNode, OnLinkNodeSet } from '../../../plan/on-link-nodes.ts'
import type { ClusterState } from '../../../plan/planner-input.ts'
import type { CachedService } from '../../../speaker/service-cache.ts'
import {
  type BalancingObstacle,
  countBalancedEndpoints,
  type EndpointCounts,
  type EndpointHistory,
  findBalancingTargets,
  getEffectiveCounts,
  listCountDeadlinesMs,
  MAX_BALANCED_ADDRESSES,
  recordEndpointCounts,
} from '../balancing.ts'
import { planBuckets } from '../buckets.ts'
import type { Bucket } from '../plan.ts'
import type { ForwardingTargets } from './forwarding-targets.ts'

/**
 * How long unclaimed TCP packets are dropped after the searched nodes have changed. Until then, other nodes may not
 * agree on the search.
 */
const HOLD_MS = 3000
/**
 * How long a node keeps its buckets after its last endpoint has gone, for hosts that still send to it. A node that may
 * have lost its uplink and a former announcer are also searched for this long.
 */
const GRACE_MS = 60_000
/**
 * How long a node without a speaker is searched. Its buckets may become stale meanwhile, but an upgrade may need this
 * time to pull an image.
 */
const SPEAKER_RESTART_MS = 300_000

/** The network on which the packets for one address arrive. */
export type IngressNetwork = Pick<ForwardingTargets, 'ingress' | 'egress' | 'hasIngressAddress'> &
  Readonly<{
    segment: OnLinkNodeSet
    hasReturnPath: boolean
    isBgpOnly: boolean
    /** Whether `ingress` is only a guess, and Layer 2 clients may also use another link. */
    mayUseOtherLinks: boolean
  }>

export type BalancerInput = Readonly<{
  cluster: ClusterState
  networks: ReadonlyMap<IpFamily, IngressNetwork>
  /**
   * Whether the Service's addresses have been planned before. If so, other nodes may still use the plan without
   * balancing, which has a single bucket.
   */
  isKnown: boolean
  /** The nodes that have just become former announcers. Their Pods are no longer endpoints, but still have connections. */
  replaced: readonly string[]
}>

/** The buckets of one address. Without owners, new flows stay where they arrive. */
export type BucketTable = Readonly<{ buckets: readonly BucketTargets[]; hasOwners: boolean }>

export type BalancerOptions = Readonly<{
  node: string
  clock: Clock
  /** Without the memberlist, a node that has died or has no rules would keep its share. */
  hasMemberlist: boolean
  /** The metadata of all speakers, by node name. */
  published: ReadonlyMap<string, ForwardingMetadata>
  /** Called with the key of a Service when `update` must be called again. */
  onStale(key: string): void
}>

type ServiceState = {
  history: EndpointHistory
  /** Until when this node takes part. It is Infinity while the node has an endpoint. */
  memberUntilMs: number
  /** When each impaired node leaves the search. */
  searchedUntilMs: ReadonlyMap<string, number>
  former?: Readonly<{ nodes: readonly string[]; untilMs: number }>
  /** A node without a working agent, which is searched last. */
  lastNode?: string | undefined
  /** Identifies the searched nodes of all addresses. */
  searchKey: string
  holdUntilMs: number
  /** The nodes that have been searched at some time, as far as they still have endpoints. */
  known: ReadonlySet<string>
  /** Set while the search omits a node that is not known to have failed. */
  incompleteUntilMs: number | null
  tableCount: number
  timer?: Timer
}

type StateAtTime = Readonly<{ state: ServiceState; nowMs: number }>

/**
 * The search for all addresses of a Service. `members` has the nodes that should be searched, and `included` has the
 * nodes that are searched.
 */
type Search = Readonly<{
  searchKey: string
  members: readonly string[]
  included: ReadonlySet<string>
  counts: EndpointCounts
  speakers: ReadonlySet<string>
}>

/** Returns the addresses of a bucket's targets for the nftables agent, or an empty list if it has none. */
export function toBucketTargets({ first, next, owner }: Bucket): BucketTargets {
  return first || next || owner ? [first?.address, next?.address, owner?.address] : []
}

/** Plans the buckets of the Services whose pool has spec.loadBalancing. */
export class Balancer {
  /** Why this node does not balance an address of a Service with endpoints here and elsewhere, by Service key. */
  readonly obstacles = new Map<string, BalancingObstacle>()
  /** The current tables, by Service key. */
  readonly tables = new Map<string, ReadonlyMap<IpFamily, BucketTable>>()
  readonly #options: BalancerOptions
  readonly #states = new Map<string, ServiceState>()
  /**
   * Lets Services share a table if their Pods are spread alike. It also saves planning a table again if nothing has
   * changed.
   */
  readonly #cache = new Map<string, BucketTable>()
  readonly #quota = new TenantQuota(MAX_BALANCED_ADDRESSES.perNamespace)
  #tableCount = 0

  constructor(options: BalancerOptions) {
    this.#options = options
  }

  /**
   * Plans the bucket tables of a Service by IP family. This node takes part while it has an endpoint, and for GRACE_MS
   * afterwards. Otherwise, the result is null. `isOnHold` means that the nodes may disagree about the search for a flow,
   * so a packet that no node claims must be dropped instead of causing a reset.
   */
  update(cached: CachedService, input: BalancerInput) {
    const { node, clock, onStale } = this.#options
    const { key } = cached.service
    const nowMs = clock.monotonicMs()

    // The counts are null while balancing is off for the Service. An existing state is still needed to wind it down.
    const counts = countBalancedEndpoints(cached.service, cached.endpoints, input.cluster)
    const state = this.#states.get(key) ?? (counts && createState(input.isKnown))
    if (!state) return null

    // Release the timer, the quota and the tables of the last update. The state is stored again below if it is needed.
    this.forget(key)

    // Former announcers count as members with no ready endpoint, so that they are searched but get no new flows.
    if (input.replaced.length > 0) state.former = { nodes: input.replaced, untilMs: nowMs + GRACE_MS }
    const formerNodes = state.former && nowMs < state.former.untilMs ? state.former.nodes : []
    const formerCounts = formerNodes.map((name) => [name, 0] as const)
    const members = counts && new Map([...formerCounts, ...counts])
    state.history = recordEndpointCounts(state.history, members, nowMs)

    state.memberUntilMs = members?.has(node) ? Infinity : Math.min(state.memberUntilMs, nowMs + GRACE_MS)
    const isMember = nowMs < state.memberUntilMs
    if (counts || isMember) this.#states.set(key, state)
    if (!isMember) return null

    const tables = this.#planTables(cached, input, { state, nowMs })
    if (tables.size > 0) this.tables.set(key, tables)

    const quotaRetryMs = this.obstacles.get(key) === 'Quota' ? [nowMs + GRACE_MS] : []
    const hasEndpointsHereAndElsewhere = counts?.has(node) && counts.size > 1
    if (!hasEndpointsHereAndElsewhere) this.obstacles.delete(key)

    // The result changes with time, so ask for another update at the next deadline.
    const futureDeadlinesMs = [...listDeadlinesMs(state), ...quotaRetryMs].filter((atMs) => atMs > nowMs)
    const nextMs = Math.min(...futureDeadlinesMs)
    if (nextMs < Infinity) state.timer = clock.after(nextMs - nowMs, () => onStale(key))

    const holdEndMs = Math.max(state.holdUntilMs, state.incompleteUntilMs ?? 0)
    const isOnHold = isSwitching(state.history, members) || nowMs < holdEndMs
    return { tables, isOnHold }
  }

  /** Drops the state of the Service `namespace/name`. */
  forget(key: string): void {
    const state = this.#states.get(key)
    if (!state) return

    state.timer?.cancel()
    this.#charge(key, state, -state.tableCount)
    this.#states.delete(key)
    this.tables.delete(key)
    this.obstacles.delete(key)
  }

  close(): void {
    for (const key of this.#states.keys()) this.forget(key)
  }

  #charge(key: string, state: ServiceState, tables: number): void {
    state.tableCount += tables
    this.#tableCount += tables
    this.#quota.charge(getTenantOfKey(key), tables)
  }

  /**
   * Plans a table for each IP family in which another node can be searched for flows, as far as the quota allows. An
   * impaired node, such as one without a speaker, gets no new flows, but is still searched until its deadline.
   *
   * Also charges each table to the quota, records any obstacle in `obstacles`, and stores the new search in `state`.
   */
  #planTables(
    { service, endpoints }: CachedService,
    input: BalancerInput,
    { state, nowMs }: StateAtTime,
  ): ReadonlyMap<IpFamily, BucketTable> {
    const { node } = this.#options
    const counts: EndpointCounts = getEffectiveCounts(state.history, nowMs) ?? new Map()
    state.searchedUntilMs = this.#planSearchDeadlines(counts, input, { state, nowMs })
    const members = [...counts.keys()].filter((name) => nowMs < (state.searchedUntilMs.get(name) ?? Infinity))
    state.lastNode = this.#chooseLastNode(members, input.cluster, state)

    // `searchedUntilMs` has exactly the impaired nodes.
    const targets = findBalancingTargets(service, endpoints, input.cluster).difference(state.searchedUntilMs)
    const getWeight = (name: string) => (targets.has(name) && !this.#lacksAgent(name) ? (counts.get(name) ?? 0) : 0)
    const hasAgent = !isAgentMissing(node, input.cluster)

    const tables = new Map<IpFamily, BucketTable>()
    const included = new Set([node])
    let searchKey = ''
    for (const [family, network] of input.networks) {
      const obstacle = this.#findObstacle(node, network)
      if (obstacle) this.obstacles.set(service.key, obstacle)

      // The last node is marked as unable to forward, which puts it at the end of every search.
      const searched = network.segment
        .resolve(members)
        .filter((member) => this.#isSearchable(member, network, input.cluster))
        .map((member) => (member.name === state.lastNode ? { ...member, canForward: false } : member))
      for (const { name } of searched) included.add(name)

      // Balancing needs a second node, and an agent on at least one of the two.
      const hasPartner = searched.some(({ name }) => name !== node && (hasAgent || !this.#lacksAgent(name)))
      if (!hasPartner) continue

      const isNodeFull = this.#tableCount >= MAX_BALANCED_ADDRESSES.perNode
      if (isNodeFull || !this.#quota.allows(getTenantOfKey(service.key))) {
        this.obstacles.set(service.key, 'Quota')
        continue
      }

      this.#charge(service.key, state, 1)
      tables.set(family, this.#getTable(searched, getWeight))

      // The key only serves to detect a change of the searched nodes, which puts the Service on hold.
      const searchedNodeKeys = searched.map(({ name, canForward }) => name + canForward)
      searchKey += `${searchedNodeKeys.join()} `
    }

    recordSearch(state, { searchKey, members, included, counts, speakers: input.cluster.speakers }, nowMs)
    return tables
  }

  /** Returns when each impaired node leaves the search. A deadline that is already running is kept. */
  #planSearchDeadlines(
    counts: EndpointCounts,
    input: BalancerInput,
    { state, nowMs }: StateAtTime,
  ): ReadonlyMap<string, number> {
    const impaired = counts.keys().filter((name) => this.#isImpaired(name, input))
    const getDeadlineMs = (name: string) => nowMs + (input.cluster.speakers.has(name) ? GRACE_MS : SPEAKER_RESTART_MS)
    return new Map(impaired.map((name) => [name, state.searchedUntilMs.get(name) ?? getDeadlineMs(name)]))
  }

  /**
   * Chooses a node without a working nftables agent to be searched last, or returns undefined. The previous choice is
   * kept while that node still lacks its agent.
   *
   * A node without an agent or a speaker cannot update its rules, and so keeps the previous search order. A new choice
   * is therefore made only if there is exactly one such node.
   */
  #chooseLastNode(
    members: readonly string[],
    { speakers }: ClusterState,
    { lastNode }: ServiceState,
  ): string | undefined {
    if (lastNode && this.#lacksAgent(lastNode)) return lastNode

    const withFrozenRules = members.filter((name) => this.#lacksAgent(name) || !speakers.has(name))
    return withFrozenRules.length === 1 ? withFrozenRules.find((name) => this.#lacksAgent(name)) : undefined
  }

  #isSearchable({ name, canForward }: OnLinkNode, network: IngressNetwork, { metadata }: ClusterState): boolean {
    const hasCarrier = !network.ingress.some((link) => metadata.get(name)?.noCarrierInterfaces?.has(link))
    return (canForward || this.#lacksAgent(name)) && hasCarrier && !this.#findObstacle(name, network)
  }

  #lacksAgent(name: string): boolean {
    return this.#options.published.get(name)?.isAgentMissing === true
  }

  /** Reports whether a node has no speaker, or its link to the router may be down. */
  #isImpaired(name: string, { cluster, networks }: BalancerInput): boolean {
    if (!cluster.speakers.has(name)) return true
    return cluster.metadata.get(name)?.noBgpSession === true && networks.values().some(({ isBgpOnly }) => isBgpOnly)
  }

  /**
   * Returns why a node cannot get flows from a network. The flows must not leave that network, or they would bypass
   * firewall rules.
   */
  #findObstacle(name: string, network: IngressNetwork): BalancingObstacle | null {
    const { node, hasMemberlist, published } = this.#options
    if (!hasMemberlist) return 'NoMemberlist'

    const { segment, ingress, egress, hasIngressAddress, hasReturnPath } = network
    const address = segment.get(name)?.address
    if (!address) return 'NoInternalIP'
    if (ingress.length > 1 || network.mayUseOtherLinks) return 'SeveralInterfaces'
    if (!hasIngressAddress || (name !== node && egress.get(name) !== ingress[0])) return 'NoAddress'

    const isFiltered = published.get(name)?.filteredAddresses?.some((ip) => isSameIp(ip, address))
    return isFiltered && !hasReturnPath ? 'ReversePathFilter' : null
  }

  /** Returns the bucket table for the nodes that a packet searches. Services with equal inputs share a cached table. */
  #getTable(searched: readonly OnLinkNode[], getWeight: (name: string) => number): BucketTable {
    const key = searched
      .map(({ name, address, canForward }) => `${name} ${address.bits} ${canForward} ${getWeight(name)}`)
      .join()
    const cached = this.#cache.get(key)
    if (cached) return cached

    const weights = new Map(searched.flatMap(({ name }) => (getWeight(name) > 0 ? [[name, getWeight(name)]] : [])))
    const table = {
      buckets: planBuckets(this.#options.node, searched, weights).map(toBucketTargets),
      hasOwners: weights.size > 0,
    }

    // Unused tables are evicted in bulk, so that the cost for each new one stays constant.
    if (this.#cache.size > 2 * this.#tableCount) {
      const inUse = new Set(this.tables.values().flatMap((tables) => tables.values()))
      for (const [oldKey, old] of this.#cache) {
        if (!inUse.has(old)) this.#cache.delete(oldKey)
      }
    }

    this.#cache.set(key, table)
    return table
  }
}

/**
 * Creates the state of a Service. If its addresses have been planned before (`isKnown`), the history starts with
 * balancing off, so that turning it on is delayed. Otherwise, the history is empty and the first counts apply at once:
 * after a restart of the speaker, the kernel already has their buckets.
 */
function createState(isKnown: boolean): ServiceState {
  const history = isKnown ? [{ counts: null, endMs: Infinity }] : []
  return {
    history,
    memberUntilMs: 0,
    searchedUntilMs: new Map(),
    searchKey: '',
    holdUntilMs: 0,
    known: new Set(),
    incompleteUntilMs: null,
    tableCount: 0,
  }
}

/**
 * Reports whether some node is switching between one bucket (not balanced) and 256 buckets (balanced). `members` is
 * null if balancing is off.
 *
 * The two layouts search the nodes in different orders. All nodes must therefore be on hold, which means dropping
 * unclaimed packets, before the first node switches. A node also switches when it gets its first endpoint. That node
 * may announce the address before its agent has written the buckets.
 */
function isSwitching(history: EndpointHistory, members: EndpointCounts | null): boolean {
  if (!members) return history.some((past) => past.counts !== null)
  return history.some((past) => members.keys().some((name) => !past.counts?.has(name)))
}

/** Puts a Service on hold if its search has changed, or omits a node that may have flows. */
function recordSearch(
  state: ServiceState,
  { searchKey, members, included, counts, speakers }: Search,
  nowMs: number,
): void {
  if (searchKey !== state.searchKey) state.holdUntilMs = nowMs + HOLD_MS
  state.searchKey = searchKey

  // Remember every node that has been searched, for as long as it has endpoints.
  state.known = state.known.union(included).intersection(counts)

  // A node is known to have failed only if it has been searched before and has now lost its speaker. Any other omitted
  // node may have flows: a speaker that has just started may not know it yet, or may not have confirmed its own rules.
  const mayHaveFlows = (name: string) => !state.known.has(name) || speakers.has(name)
  const isIncomplete = members.some((name) => !included.has(name) && mayHaveFlows(name))

  // A deadline that is already running is kept, so that an incomplete search cannot hold the Service forever.
  state.incompleteUntilMs = isIncomplete ? (state.incompleteUntilMs ?? nowMs + GRACE_MS) : null
}

function listDeadlinesMs({
  history,
  holdUntilMs,
  incompleteUntilMs,
  memberUntilMs,
  searchedUntilMs,
  former,
}: ServiceState): number[] {
  return [
    ...listCountDeadlinesMs(history),
    ...searchedUntilMs.values(),
    holdUntilMs,
    memberUntilMs,
    incompleteUntilMs ?? 0,
    former?.untilMs ?? 0,
  ]
}
