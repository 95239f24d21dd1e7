// SPDX-License-Identifier: Apache-2.0
/** Fixture of simulated memberlist nodes that can join, crash, be suspended and leave under a simulated clock. */
import assert from 'node:assert/strict'
import { type GossipConfig, LAN_GOSSIP_CONFIG } from '../../src/gossip/config.ts'
import {
  type Memberlist,
  type MemberlistOptions,
  type MemberView,
  startMemberlist,
} from '../../src/gossip/memberlist.ts'
import { createLog } from '../../src/lib/log.ts'
import type { SocketFactory } from '../../src/net/socket-interfaces.ts'
import { SimClock } from '../framework/fake/clock.ts'
import { SimNetwork } from '../framework/fake/network.ts'
import { SuspendableClock } from '../framework/fake/suspendable-clock.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

const PORT = 7946

type MemberStateChange = Readonly<{ atMs: number; memberName: string; state: MemberView['state']; meta: string }>

/** A simulated memberlist node. `changes` records the membership updates that it was notified of. */
export type SimMemberlistNode = {
  readonly name: string
  readonly address: string
  readonly gossip: Memberlist
  readonly changes: MemberStateChange[]
  readonly process: SuspendableClock
  readonly provenAlive: Set<string>
}

export type SimMemberOptions = Partial<
  Pick<MemberlistOptions, 'config' | 'key' | 'label' | 'meta' | 'known' | 'hosts'>
> &
  Readonly<{ dropsUdp?: boolean }>

/** A cluster of memberlist nodes on a simulated network with a simulated clock. */
export class SimMemberlistCluster {
  readonly clock = new SimClock()
  readonly network: SimNetwork
  readonly nodes: SimMemberlistNode[] = []
  readonly #random: () => number

  constructor(seed = 1) {
    this.network = new SimNetwork(this.clock, { seed })
    this.#random = createSeededRandom(seed + 1)
  }

  /** Starts `count` nodes, joins them through the first one, and waits until all see each other as alive. */
  static async start(
    count: number,
    { seed = 1, ...options }: SimMemberOptions & { seed?: number } = {},
  ): Promise<SimMemberlistCluster> {
    const cluster = new SimMemberlistCluster(seed)
    for (let i = 0; i < count; i++) await cluster.add(options)
    await cluster.joinAll()
    assert.ok(
      await cluster.clock.runUntil(() => cluster.isConverged(), 60_000),
      'the memberlist did not converge within 60 s',
    )
    return cluster
  }

  /** Adds a node to the cluster, or restarts the node with the given index. */
  async add(options: SimMemberOptions = {}, number = this.nodes.length): Promise<SimMemberlistNode> {
    const node = await this.createNode({ name: `node${number}`, address: getNodeAddress(number) }, options)
    this.nodes[number] = node
    return node
  }

  /** Creates a node with the given name and address without adding it to `nodes`. */
  async createNode(
    { name, address }: Pick<SimMemberlistNode, 'name' | 'address'>,
    { dropsUdp, ...options }: SimMemberOptions = {},
  ): Promise<SimMemberlistNode> {
    const host = this.network.addHost(address)
    const process = new SuspendableClock(this.clock)
    const [changes, provenAlive]: [MemberStateChange[], Set<string>] = [[], new Set()]
    const gossip = await startMemberlist({
      name,
      bind: { address, port: PORT },
      config: LAN_GOSSIP_CONFIG,
      key: null,
      label: '',
      meta: new Uint8Array(0),
      network: dropsUdp ? dropOutgoingUdp(host) : host,
      clock: process,
      random: this.#random,
      log: createLog('none'),
      ...options,
    })
    gossip.listen({
      onChange: ({ name: memberName, state, meta }) => {
        changes.push({ atMs: this.clock.monotonicMs(), memberName, state, meta: Buffer.from(meta).toString() })
      },
      hasProofOfLife: (of) => provenAlive.has(of),
    })
    return { name, address, gossip, changes, process, provenAlive }
  }

  async joinAll(to = this.node(0)): Promise<void> {
    const others = this.nodes.filter((node) => node !== to)
    const joined = Promise.all(others.map(({ gossip }) => gossip.join([{ address: to.address, port: PORT }])))
    await this.runUntilSettled(joined)
  }

  node(number: number): SimMemberlistNode {
    const node = this.nodes[number]
    assert.ok(node)
    return node
  }

  /** Advances simulated time until the promise settles, and returns its value. Fails after `limitMs`. */
  async runUntilSettled<Value>(promise: Promise<Value>, limitMs = 120_000): Promise<Value> {
    let isSettled = false
    const settled = promise.finally(() => {
      isSettled = true
    })
    assert.ok(await this.clock.runUntil(() => isSettled, limitMs), 'the promise did not settle in time')
    return await settled
  }

  /** Simulates a power failure of the node. */
  crash(node: SimMemberlistNode): void {
    this.network.kill(node.address)
    node.process.kill()
  }

  /** Suspends the node's process, as SIGSTOP does. */
  suspend(node: SimMemberlistNode): void {
    this.network.suspend(node.address)
    node.process.stop()
  }

  /** Resumes the node's process, as SIGCONT does. Timers fire before I/O, as in Node.js. */
  resume(node: SimMemberlistNode): void {
    node.process.continue()
    this.network.resume(node.address)
  }

  /** Reports whether all given nodes see each other as alive. */
  isConverged(nodes: readonly SimMemberlistNode[] = this.nodes): boolean {
    return nodes.every((node) => this.seesAlive(node, nodes))
  }

  seesAlive(node: SimMemberlistNode, others: readonly SimMemberlistNode[]): boolean {
    const alive = new Set(node.gossip.members().flatMap(({ name, state }) => (state === 'alive' ? [name] : [])))
    return others.every(({ name }) => alive.has(name))
  }

  /** Returns the state that `node` has recorded for another member, or undefined if it does not know the member. */
  getMemberState(node: SimMemberlistNode, subject: SimMemberlistNode): MemberView['state'] | undefined {
    return node.gossip.members().find(({ name }) => name === subject.name)?.state
  }

  /** Lists the transitions to `state` that any node observed since `sinceMs`, as text for assertions. */
  listTransitions(state: MemberView['state'], sinceMs = 0): string[] {
    return this.nodes.flatMap(({ name, changes }) =>
      changes.flatMap((change) =>
        change.state === state && change.atMs >= sinceMs ? [`${name}: ${change.memberName} at ${change.atMs}`] : [],
      ),
    )
  }

  close(): void {
    for (const { gossip } of this.nodes) gossip.close()
  }
}

/** Wraps a host so that a firewall drops the datagrams that it sends, while TCP passes. */
function dropOutgoingUdp(host: SocketFactory): SocketFactory {
  return {
    bindDatagrams: async (binding) => ({ ...(await host.bindDatagrams(binding)), send() {} }),
    listenStreams: (binding) => host.listenStreams(binding),
    connectStream: (to, options) => host.connectStream(to, options),
  }
}

export function getNodeAddress(number: number): string {
  return `10.0.${Math.floor(number / 200)}.${(number % 200) + 1}`
}

/** Returns memberlist's LAN configuration with the given overrides. */
export function buildLanConfig(changes: Partial<GossipConfig>): GossipConfig {
  return { ...LAN_GOSSIP_CONFIG, ...changes }
}
