// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates open connections to one Service through 30 random node and Pod events, without real packets. Nodes learn of
 * each event one at a time, and every connection sends several packets in between. Each node uses the real planner
 * functions.
 */

import {
  type Bucket,
  type ForwardingStateBetweenPlans,
  planConnectionForwarding,
} from '../../../../src/features/forwarding/plan.ts'
import { planBgp } from '../../../../src/plan/bgp.ts'
import { runL2Election } from '../../../../src/plan/l2.ts'
import { OnLinkNodeSet } from '../../../../src/plan/on-link-nodes.ts'
import { createSeededRandom } from '../../seeded-random.ts'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildService,
} from './cluster-state-fixture.ts'
import { traceSearch } from './trace-search.ts'

/**
 * Parameters of a connection forwarding simulation. `nodesWithoutAgent` is the number of nodes that do not run the
 * nftables agent. `routed` selects BGP, with a router that hashes flows as Linux does (RFC 2992).
 */
export type ForwardingSimulationOptions = Readonly<{
  nodes: number
  pods: number
  policy: 'Cluster' | 'Local'
  routed: boolean
  nodesWithoutAgent: number
  seeds: number
}>

/**
 * Packet counts of a connection forwarding simulation. `elsewhere` counts packets that arrived at a node that does not
 * hold the connection.
 */
export type ForwardingSimulationStats = { packets: number; elsewhere: number; lost: number }

type NodeFailure = 'drained' | 'speakerDead' | 'off'
type SimNode = {
  name: string
  lacksAgent: boolean
  failure: NodeFailure | null
  hasStarted: boolean
  history: ForwardingStateBetweenPlans
  bucket: Bucket
}
type Pod = { on: SimNode; isTerminating: boolean }
type Connection = Readonly<{ flow: number; holder: SimNode; pod: Pod }>

const EVENTS = 30
const CONNECTIONS = 200
/** Fraction of the connections that clients close and reopen between two events. */
const TURNOVER = 0.1
const MAX_FAILED_NODES = 2

const toNameSet = (items: readonly SimNode[]) => new Set(items.map(({ name }) => name))

export function simulateConnectionForwarding(options: ForwardingSimulationOptions): ForwardingSimulationStats {
  const stats = { packets: 0, elsewhere: 0, lost: 0 }
  for (let seed = 1; seed <= options.seeds; seed++) new SimulationRun(options, seed, stats).run()
  return stats
}

class SimulationRun {
  readonly #options: ForwardingSimulationOptions
  readonly #stats: ForwardingSimulationStats
  readonly #random: () => number
  readonly #service
  readonly #nodes: ReadonlyMap<string, SimNode>
  #pods: Pod[]
  #connections: Connection[] = []
  /** Nodes to which the clients or the router send traffic. */
  #entries: SimNode[] = []

  constructor(options: ForwardingSimulationOptions, seed: number, stats: ForwardingSimulationStats) {
    this.#options = options
    this.#stats = stats
    this.#random = createSeededRandom(seed)
    this.#service = buildService({ ips: [`10.0.${seed >> 8}.${seed & 255}`], externalTrafficPolicy: options.policy })

    const simNodes = Array.from({ length: options.nodes }, (_, at): SimNode => {
      return {
        name: `node-${at}`,
        lacksAgent: at < options.nodesWithoutAgent,
        failure: null,
        hasStarted: false,
        history: { owners: [] },
        bucket: {},
      }
    })
    this.#nodes = new Map(simNodes.map((simNode) => [simNode.name, simNode]))
    this.#pods = Array.from({ length: options.pods }, () => ({ on: this.#pick(simNodes), isTerminating: false }))
  }

  run(): void {
    for (let event = 0; event <= EVENTS; event++) {
      this.#propagateState()
      this.#sendPackets({ isSettled: true })

      this.#connections = this.#connections.filter(() => this.#random() > TURNOVER)
      this.#openConnections()

      if (this.#random() < 0.5) this.#changeNode()
      else this.#changePod()

      this.#pods = this.#pods.filter(({ on }) => on.failure !== 'off')
      if (this.#pods.every(({ isTerminating }) => isTerminating)) this.#addPod()
    }
  }

  /** Fails or recovers a random node. Half of the failures hit a node that receives traffic. */
  #changeNode(): void {
    const all = [...this.#nodes.values()]
    const failed = all.filter(({ failure }) => failure !== null)
    if (this.#random() * MAX_FAILED_NODES < failed.length) {
      this.#pick(failed).failure = null
      return
    }

    const hitsEntry = this.#random() < 0.5 && this.#entries.length > 0
    const simNode = this.#pick(hitsEntry ? this.#entries : all)
    simNode.failure = this.#pick(['drained', 'speakerDead', 'off'] as const)
    if (simNode.failure !== 'drained') {
      simNode.hasStarted = false
      simNode.history = { owners: [] }
    }

    if (simNode.failure !== 'off') return
    simNode.bucket = {}
    this.#connections = this.#connections.filter(({ holder }) => holder !== simNode)
  }

  /** Advances a rolling update by one step: adds a Pod, marks one as terminating, or removes it. */
  #changePod(): void {
    const terminating = this.#pods.find(({ isTerminating }) => isTerminating)
    if (terminating) this.#pods = this.#pods.filter((pod) => pod !== terminating)
    else if (this.#pods.length > this.#options.pods) this.#pick(this.#pods).isTerminating = true
    else this.#addPod()
  }

  #addPod(): void {
    const healthy = [...this.#nodes.values()].filter(({ failure }) => !failure)
    this.#pods.push({ on: this.#pick(healthy), isTerminating: false })
  }

  /** Lets the nodes observe the current state in random order. Traffic shifts as each node reacts. */
  #propagateState(): void {
    const { cluster, endpoints, segment } = this.#buildCurrentState()
    const { owner } = runL2Election(this.#service, endpoints, cluster)
    const running = [...this.#nodes.values()].filter(({ name }) => cluster.speakers.has(name))
    if (this.#options.routed) this.#entries = this.#entries.filter((entry) => running.includes(entry))

    // A starting speaker installs its rules before the other nodes learn of it.
    const timed = running.map((node) => ({ node, at: node.hasStarted ? this.#random() : 0 }))
    const shuffled = timed.toSorted((a, b) => a.at - b.at)

    for (const { node } of shuffled) {
      const context = { clusterState: cluster, node: node.name }
      const isL2Owner = node.name === owner
      const segments = { ipv4: segment, ipv6: segment }
      node.hasStarted = true

      const plan = planConnectionForwarding(this.#service, endpoints, {
        ...context,
        segments,
        ...node.history,
        isL2Owner,
      })
      node.history = { owners: plan.owners, announcers: plan.announcers }
      node.bucket = node.lacksAgent ? {} : (plan.forwardings[0] ?? {})

      if (isL2Owner) this.#entries = [node]
      if (this.#options.routed) {
        const { announce } = planBgp(this.#service, endpoints, context)
        this.#entries = running.filter((other) => (other === node ? announce : this.#entries.includes(other)))
      }

      // Packets are sent after the owner's reaction, and after about two of the other reactions.
      if (isL2Owner || this.#random() * running.length < 2) this.#sendPackets({ isSettled: false })
    }
  }

  #buildCurrentState() {
    const all = [...this.#nodes.values()]
    const names = [...this.#nodes.keys()]
    const filterByFailure = (...failures: readonly (NodeFailure | null)[]) =>
      all.filter(({ failure }) => failures.includes(failure))

    const ads = this.#options.routed
      ? { bgp: [buildBgpAdvertisement(names)], peers: [buildPeer('router', names)] }
      : { l2: [buildL2Advertisement(names)] }

    const membership = {
      speakers: toNameSet(filterByFailure(null, 'drained')),
      drained: toNameSet(filterByFailure('drained')),
    }
    const alive = filterByFailure(null, 'drained', 'speakerDead').map(({ name, lacksAgent }, at) => {
      return { name, address: { family: 'ipv4', bits: BigInt(at) } as const, canForward: !lacksAgent }
    })

    return {
      cluster: buildClusterState({ nodes: names.map((name) => buildNode(name)), ...ads }, membership),
      endpoints: this.#pods.map(({ on, isTerminating }) => ({
        nodeName: on.name,
        canServe: !isTerminating,
        addresses: 1,
      })),
      segment: new OnLinkNodeSet(alive, (name) => this.#nodes.get(name)?.failure !== null),
    }
  }

  #findIngressNode(flow: number): SimNode | undefined {
    return this.#entries[Math.floor(flow * this.#entries.length)]
  }

  #openConnections(): void {
    for (let count = this.#connections.length; count < CONNECTIONS; count++) {
      const flow = this.#random()
      const holder = this.#findIngressNode(flow)
      const pods = this.#pods.filter(
        ({ on, isTerminating }) => !isTerminating && (this.#options.policy === 'Cluster' || on === holder),
      )

      if (holder && holder.failure !== 'off' && pods.length > 0) {
        this.#connections.push({ flow, holder, pod: this.#pick(pods) })
      }
    }
  }

  /**
   * Sends one packet per connection. A packet to a powered-off node is retransmitted, so it is not lost until the nodes
   * have converged.
   */
  #sendPackets({ isSettled }: Readonly<{ isSettled: boolean }>): void {
    const livePods = new Set(this.#pods)
    this.#connections = this.#connections.filter(({ flow, holder, pod }) => {
      const entry = this.#findIngressNode(flow)
      if (!livePods.has(pod)) return false
      // A node without the agent breaks every unknown connection that it receives, regardless of what other nodes do.
      if (entry?.lacksAgent && entry !== holder) return false
      if (!entry || entry.failure === 'off') return true

      const path = traceSearch(entry.name, (name) => this.#nodes.get(name)?.bucket ?? {})
      const receiver = path.includes(holder.name) ? holder : (this.#nodes.get(path.at(-1) ?? '') ?? entry)
      const isLost = receiver !== holder && (isSettled || receiver.failure !== 'off')

      this.#stats.packets++
      if (entry !== holder) this.#stats.elsewhere++
      if (isLost) this.#stats.lost++
      return !isLost
    })
  }

  #pick<Item>(items: readonly Item[]): Item {
    const item = items[Math.floor(this.#random() * items.length)]
    if (item === undefined) throw new RangeError('cannot pick from an empty list')
    return item
  }
}
