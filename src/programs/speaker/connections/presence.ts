// SPDX-License-Identifier: Apache-2.0
/**
 * Which nodes can be asked for a connection. A node whose speaker is gone may still have its connections and its rules.
 * It may also have lost its power: then packets to it vanish, and its clients wait instead of hearing that their
 * connections are gone. So this class knocks at the port of the member list there. A kernel that runs refuses that.
 */
import { type Clock, sleep } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import type { Network, SocketAddress } from '../../../lib/sockets.ts'
import { supervise } from '../../../lib/supervise.ts'
import type { Metadata } from '../ring/ring-metadata.ts'

/** A node at which a speaker is, or should be. */
export type Post = Readonly<{ name: string; at: SocketAddress }>

/** `metadata` is null for MetalLB's speaker. */
export type MannedPost = Post & Readonly<{ metadata: Pick<Metadata, 'announces' | 'finds'> | null }>

export type PresenceOptions = Readonly<{
  network: Pick<Network, 'connectStream'>
  clock: Clock
  log: Log
  /** Whether the cluster still has this Node. */
  isNode(name: string): boolean
  /** Whether this node's own link is down, so that a failed probe says nothing about the other node. */
  isDetectionSuspended(): boolean
  /** Called when `asksOn` has another answer for some node. */
  onChange(): void
}>

const ANSWER_MS = 500
/**
 * A node that answers no probe for this long is off. Until then the connections that are forwarded through it stall;
 * afterwards its own connections are reset. The limit outlasts a link flap of 1 s and the ARP retry that follows it.
 */
const MAX_UNREACHABLE_MS = 3000
/** Less than any machine needs to boot, which takes its rules away. */
const KNOCK_MS = 2000

type Entry = { at: SocketAddress; asksOn: boolean; isAway: boolean }

export class Presence {
  readonly #options: PresenceOptions
  readonly #entries = new Map<string, Entry>()
  readonly #closing = new AbortController()
  /** They stay off until their speaker is back. */
  #off = new Set<string>()

  constructor(options: PresenceOptions) {
    this.#options = options
  }

  /** Whether the node has rules that pass a packet on; undefined: it cannot be asked at all. */
  asksOn(name: string): boolean | undefined {
    return this.#entries.get(name)?.asksOn
  }

  /** Takes the other live members of the ring, and the nodes at which a speaker should be and none is. */
  update(members: readonly MannedPost[], unmanned: readonly Post[]): void {
    let hasChanged = false
    for (const { name, at, metadata } of members) {
      const before = this.asksOn(name)
      // While a speaker starts, the rules of the one before it are in force.
      const asksOn = metadata !== null && (metadata.finds === true || (!metadata.announces && before === true))
      this.#entries.set(name, { at, asksOn, isAway: false })
      this.#off.delete(name)
      hasChanged ||= asksOn !== before
    }
    this.#off = new Set(this.#off.values().filter((name) => this.#options.isNode(name)))
    for (const { name, at } of unmanned) {
      if (this.#entries.has(name) || this.#off.has(name)) continue
      // The speakers that saw it go count on its rules, and a ring works only if all agree.
      this.#entries.set(name, { at, asksOn: true, isAway: false })
      hasChanged = true
    }
    const live = new Set(members.map(({ name }) => name))
    for (const [name, entry] of this.#entries) {
      if (!live.has(name) && !entry.isAway) supervise('knocking at a node', this.#follow(name, entry))
    }
    if (hasChanged) this.#options.onChange()
  }

  /** Ends all knocking. */
  close(): void {
    this.#entries.clear()
    this.#closing.abort()
  }

  /** Knocks until the node is off, or its speaker is back. */
  async #follow(name: string, entry: Entry): Promise<void> {
    const { clock, log, isNode, isDetectionSuspended, onChange } = this.#options
    entry.isAway = true
    for (let failingSinceMs = clock.monotonicMs(); isNode(name); ) {
      const startMs = clock.monotonicMs()
      const answers = await this.#answers(entry.at)
      // An ICMP error ends a probe at once, and must not use up the node's time any faster than a timeout does.
      const waitMs = answers ? KNOCK_MS : startMs + ANSWER_MS - clock.monotonicMs()
      if (waitMs > 0) await sleep(clock, waitMs, this.#closing.signal)
      if (this.#entries.get(name) !== entry) return
      if (answers || isDetectionSuspended()) failingSinceMs = clock.monotonicMs()
      else if (clock.monotonicMs() - failingSinceMs >= MAX_UNREACHABLE_MS) break
    }
    log.info(`node ${name} does not answer, so it is not asked for connections any more`)
    this.#entries.delete(name)
    this.#off.add(name)
    onChange()
  }

  async #answers(at: SocketAddress): Promise<boolean> {
    try {
      const stream = await this.#options.network.connectStream(at, { timeoutMs: ANSWER_MS })
      stream.destroy()
      return true
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      // A fault of our own system says nothing about the other node.
      return thrown.kind.code !== 'timeout' && thrown.kind.code !== 'unreachable'
    }
  }
}
