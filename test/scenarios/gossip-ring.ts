// SPDX-License-Identifier: Apache-2.0
/** Fixture of simulated memberlist nodes that can join, crash, be suspended and leave under a simulated clock. */
import assert from 'node:assert/strict'
import { type GossipConfig, LAN } from '../../src/gossip/config.ts'
import { type Gossip, type GossipOptions, type MemberView, openGossip } from '../../src/gossip/session.ts'
import { createLog } from '../../src/lib/log.ts'
import type { Network } from '../../src/lib/sockets.ts'
import { SimClock } from '../sim/clock.ts'
import { PausingClock } from '../sim/clock-pausing.ts'
import { SimNetwork } from '../sim/network.ts'

const PORT = 7946

export type Change = Readonly<{ atMs: number; seen: string; state: MemberView['state']; meta: string }>

/** A simulated memberlist node. `changes` records the membership updates that it was notified of. */
export type Node = {
  readonly name: string
  readonly address: string
  readonly gossip: Gossip
  readonly changes: Change[]
  readonly process: PausingClock
  readonly provenAlive: Set<string>
}

export type NodeOptions = Partial<Pick<GossipOptions, 'config' | 'key' | 'label' | 'meta' | 'known' | 'hosts'>> &
  Readonly<{ isMute?: boolean }>

/** A cluster of memberlist nodes on a simulated network with a simulated clock. */
export class Ring {
  readonly clock = new SimClock()
  readonly network: SimNetwork
  readonly nodes: Node[] = []
  readonly #random: () => number

  constructor(seed = 1) {
    this.network = new SimNetwork(this.clock, { seed })
    this.#random = randomFrom(seed + 1)
  }

  /** Starts `count` nodes, joins them through the first one, and waits until all see each other as alive. */
  static async of(count: number, { seed = 1, ...options }: NodeOptions & { seed?: number } = {}): Promise<Ring> {
    const ring = new Ring(seed)
    for (let i = 0; i < count; i++) await ring.add(options)
    await ring.joinAll()
    assert.ok(await ring.clock.runUntil(() => ring.isWhole(), 60_000), 'the memberlist did not converge within 60 s')
    return ring
  }

  /** Adds a node to the cluster, or restarts the node with the given index. */
  async add(options: NodeOptions = {}, number = this.nodes.length): Promise<Node> {
    const node = await this.addAt({ name: `node${number}`, address: addressOf(number) }, options)
    this.nodes[number] = node
    return node
  }

  /** Creates a node with the given name and address without adding it to `nodes`. */
  async addAt(
    { name, address }: Pick<Node, 'name' | 'address'>,
    { isMute, ...options }: NodeOptions = {},
  ): Promise<Node> {
    const host = this.network.host(address)
    const process = new PausingClock(this.clock)
    const [changes, provenAlive]: [Change[], Set<string>] = [[], new Set()]
    const gossip = await openGossip({
      name,
      bind: { address, port: PORT },
      config: LAN,
      key: null,
      label: '',
      meta: new Uint8Array(0),
      network: isMute ? withoutDatagrams(host) : host,
      clock: process,
      random: this.#random,
      log: createLog('none'),
      ...options,
    })
    gossip.listen({
      onChange: ({ name: seen, state, meta }) => {
        changes.push({ atMs: this.clock.monotonicMs(), seen, state, meta: Buffer.from(meta).toString() })
      },
      hasProofOfLife: (of) => provenAlive.has(of),
    })
    return { name, address, gossip, changes, process, provenAlive }
  }

  async joinAll(to = this.node(0)): Promise<void> {
    const others = this.nodes.filter((node) => node !== to)
    const joined = Promise.all(others.map(({ gossip }) => gossip.join([{ address: to.address, port: PORT }])))
    await this.awaited(joined)
  }

  node(number: number): Node {
    const node = this.nodes[number]
    assert.ok(node)
    return node
  }

  /** Advances simulated time until the promise settles, and returns its value. Fails after `limitMs`. */
  async awaited<Value>(promise: Promise<Value>, limitMs = 120_000): Promise<Value> {
    let isOver = false
    const settled = promise.finally(() => {
      isOver = true
    })
    assert.ok(await this.clock.runUntil(() => isOver, limitMs), 'the promise did not settle in time')
    return await settled
  }

  /** Simulates a power failure of the node. */
  crash(node: Node): void {
    this.network.kill(node.address)
    node.process.kill()
  }

  /** Suspends the node's process, as SIGSTOP does. */
  stop(node: Node): void {
    this.network.suspend(node.address)
    node.process.stop()
  }

  /** Resumes the node's process, as SIGCONT does. Timers fire before I/O, as in Node.js. */
  goOn(node: Node): void {
    node.process.continue()
    this.network.resume(node.address)
  }

  /** Reports whether all given nodes see each other as alive. */
  isWhole(nodes: readonly Node[] = this.nodes): boolean {
    return nodes.every((node) => this.sees(node, nodes))
  }

  sees(node: Node, others: readonly Node[]): boolean {
    const alive = new Set(node.gossip.members().flatMap(({ name, state }) => (state === 'alive' ? [name] : [])))
    return others.every(({ name }) => alive.has(name))
  }

  /** Returns the state that `node` has recorded for another member, or undefined if it does not know the member. */
  stateAt(node: Node, of: Node): MemberView['state'] | undefined {
    return node.gossip.members().find(({ name }) => name === of.name)?.state
  }

  /** Lists the transitions to `state` that any node observed since `sinceMs`, as text for assertions. */
  told(state: MemberView['state'], sinceMs = 0): string[] {
    return this.nodes.flatMap(({ name, changes }) =>
      changes.flatMap((change) =>
        change.state === state && change.atMs >= sinceMs ? [`${name}: ${change.seen} at ${change.atMs}`] : [],
      ),
    )
  }

  close(): void {
    for (const { gossip } of this.nodes) gossip.close()
  }
}

/** Wraps a host so that a firewall drops the datagrams that it sends, while TCP passes. */
function withoutDatagrams(host: Network): Network {
  return {
    bindDatagrams: async (binding) => ({ ...(await host.bindDatagrams(binding)), send() {} }),
    listenStreams: (binding) => host.listenStreams(binding),
    connectStream: (to, options) => host.connectStream(to, options),
  }
}

export function addressOf(number: number): string {
  return `10.0.${Math.floor(number / 200)}.${(number % 200) + 1}`
}

/** Returns memberlist's LAN configuration with the given overrides. */
export function lanBut(changes: Partial<GossipConfig>): GossipConfig {
  return { ...LAN, ...changes }
}

/** Returns a deterministic pseudo-random generator (mulberry32) of numbers in [0, 1). */
export function randomFrom(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b_79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
