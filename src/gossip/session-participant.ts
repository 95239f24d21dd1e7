// SPDX-License-Identifier: Apache-2.0
/**
 * The event loop of a memberlist member. It dispatches received messages, applies membership updates, schedules gossip
 * rounds and push/pulls, and executes the resulting effects.
 */
import type { LogFields } from '../lib/log-fields.ts'
import { zeroCounts } from '../lib/metric.ts'
import type { Datagrams, SocketAddress } from '../lib/sockets.ts'
import { supervise } from '../lib/supervise.ts'
import { Awareness } from './awareness.ts'
import { Exchange } from './exchange.ts'
import { addressText, isDeadOrLeft, type Member, socketOf, stateOf, viewOf } from './member.ts'
import { Members, pushPullEveryMs } from './members.ts'
import { type Effect, type News, SwimMembership } from './membership.ts'
import { GOSSIP_DROPS, type GossipMessage, type RemoteState } from './messages.ts'
import { type Envelope, openPacket } from './packet.ts'
import type { GossipListener, GossipOptions } from './session-options.ts'
import { Probing } from './session-probing.ts'
import { Sender } from './session-sender.ts'
import { Timers } from './session-timers.ts'
import { longestStream } from './stream.ts'

/** Maximum number of membership updates applied before yielding to the event loop. */
const NEWS_PER_TURN = 256
const SUSPICION_EXTENSION_MS = 1000
const COMPLAIN_AGAIN_MS = 60_000
/** A received state list up to this length is always rebroadcast, because it fits in a few packets. */
const MOST_REPEATED = 32

const NOBODY: ReadonlySet<string> = new Set()

/** Connects the membership state machine, the failure detector, the UDP sender and the TCP transport of one member. */
export class Participant {
  readonly members: Members
  readonly membership: SwimMembership
  readonly awareness: Awareness
  readonly sender: Sender
  readonly exchange: Exchange
  readonly drops = zeroCounts(GOSSIP_DROPS)
  received = 0
  isHidden: boolean
  predecessor: Uint8Array | null = null
  listener: GossipListener | null = null
  readonly #options: GossipOptions
  readonly #envelope: Envelope
  readonly #probing: Probing
  readonly #inbox: Inbox
  readonly #timers: Timers
  /** Called after each gossip round. */
  onRound: (() => void) | undefined
  /** Reference time of the gossip schedule in monotonic milliseconds. Rounds occur whole intervals after it. */
  #roundMs = 0
  readonly #complained = new Map<string, number>()

  constructor(options: GossipOptions, self: Member, datagrams: Datagrams) {
    const { config, random, clock, network, key, label, hosts = () => NOBODY } = options
    this.#options = options
    this.isHidden = options.isHidden ?? false
    const isHidden = (): boolean => this.isHidden
    this.#envelope = {
      key,
      label,
      compress: config.enableCompression,
      verifyIncoming: config.gossipVerifyIncoming,
      verifyOutgoing: config.gossipVerifyOutgoing,
    }
    this.members = new Members(self)
    const hasProofOfLife = (name: string): boolean => this.listener?.hasProofOfLife(name) ?? false
    const hasFreshProof = (member: Member): boolean => this.listener?.hasFreshProof?.(viewOf(member)) ?? false
    this.membership = new SwimMembership(this.members, { ...config, random, hasProofOfLife, hasFreshProof })
    this.awareness = new Awareness(config.awarenessMaxMultiplier)
    this.sender = new Sender({ datagrams, envelope: this.#envelope, members: this.members, random, config, isHidden })
    this.exchange = new Exchange({
      self,
      network,
      clock,
      envelope: this.#envelope,
      timeoutMs: config.tcpTimeoutMs,
      longestBytes: () => longestStream(Math.max(this.members.size, hosts().size)),
      hosts,
      isHidden,
      states: () => this.members.all().flatMap((member) => (member === self && isHidden() ? [] : stateOf(member))),
      onStates: (states) => this.#merge(states),
      onDrop: (why) => {
        this.drops[why]++
        this.listener?.onUnreadable?.()
      },
      onCrowd: (from) =>
        this.#complain('connections to the port of the ring are more than there is room for', { details: { from } }),
    })
    this.#inbox = new Inbox(config.handoffQueueDepth)
    this.#timers = new Timers(clock, config.probeTimeoutMs / 2, (pausedMs, atMs) => this.#wake(pausedMs, atMs))
    const { members, membership, awareness, sender, exchange } = this
    const timers = this.#timers
    const carryOut = (effects: readonly Effect[]): unknown => this.carryOut(effects)
    const isSuspended = (): boolean => options.isDetectionSuspended?.() ?? false
    const parts = { members, membership, awareness, sender, exchange, timers, clock, random, carryOut, isSuspended }
    this.#probing = new Probing(parts, config)
  }

  begin(): void {
    const { config, clock, random } = this.#options
    const nowMs = clock.monotonicMs()
    // Start each timer at a random offset in its period, so that members that start together do not run in lockstep.
    const first = (periodMs: number): number => nowMs + random() * periodMs
    if (!this.isHidden) this.#probing.begin()
    if (config.gossipIntervalMs > 0) this.#roundMs = first(config.gossipIntervalMs)
    if (config.pushPullIntervalMs > 0) this.#timers.arm('pushPull', first(config.pushPullIntervalMs), this.#armPushPull)
  }

  appear(): void {
    if (!this.isHidden) return
    this.isHidden = false
    this.#probing.begin()
    this.carryOut(this.membership.setMeta(this.members.self.meta))
  }

  close(): void {
    this.#timers.close()
    this.exchange.close()
  }

  receive(bytes: Uint8Array, from: SocketAddress): void {
    this.received++
    if (this.isHidden) return
    const opened = openPacket(bytes, this.#envelope, (why) => this.drops[why]++)
    if ('malformed' in opened) this.drops[opened.malformed]++
    else for (const message of opened) this.#handle(message, from)
  }

  /**
   * Executes membership effects. Returns the number of live members to which the last urgent update was sent directly.
   */
  carryOut(effects: readonly Effect[]): number {
    const nowMs = this.#options.clock.monotonicMs()
    let told = 0
    for (const effect of effects) {
      switch (effect.type) {
        case 'spread':
          if (effect.urgent) told = this.sender.tellAtOnce(effect.about, effect.news, nowMs)
          else this.sender.queue(effect.about, effect.news)
          break
        case 'accused':
          this.listener?.onAccused?.(effect.from)
          break
        case 'report':
          this.listener?.onChange(viewOf(effect.member))
          break
        case 'detour':
          this.listener?.onDetour?.(viewOf(effect.member))
          break
        case 'score':
          this.awareness.apply(effect.delta)
          break
        case 'conflict': {
          const { member, alive } = effect
          if (member === this.members.self) {
            this.listener?.onNamesake?.({ ...socketOf(alive), incarnation: alive.incarnation, meta: alive.meta })
            break
          }
          const addresses = [member, alive].map(({ address }) => addressText(address))
          const fields = { node: member.name, details: { addresses } }
          this.#complain('another member uses the name of a member of the ring', fields)
          break
        }
      }
    }
    this.#armSuspicion()
    this.#armGossip(nowMs)
    return told
  }

  /**
   * Merges the states of a push/pull. The first list that a member receives after a restart is already known to the
   * cluster, so a long one is not rebroadcast. A list without this member's name is always rebroadcast, because that is
   * how members that start together discover each other.
   */
  #merge(states: readonly RemoteState[]): void {
    const { size, self } = this.members
    const own = states.find(({ name }) => name === self.name)
    if (own && this.isHidden) this.predecessor = isDeadOrLeft(own) ? null : Uint8Array.from(own.meta)
    const isKnownToAll = size === 1 && states.length > MOST_REPEATED && own !== undefined
    const effects = this.membership.merge(states, this.#options.clock.monotonicMs())
    this.carryOut(effects.filter((effect) => !(isKnownToAll && effect.type === 'spread' && effect.about !== self.name)))
  }

  #handle(message: GossipMessage, from: SocketAddress): void {
    switch (message.type) {
      case 'ping':
      case 'indirectPing':
      case 'ack':
      case 'nack':
        return this.#probing.hear(message, from)
      case 'alive':
      case 'suspect':
      case 'dead':
        if (this.membership.isKnown(message)) return
        if (!this.#inbox.put(message)) this.#complain('more news of the ring than can be weighed: some are lost')
        if (!this.#timers.isArmed('inbox')) this.#timers.arm('inbox', 0, this.#weigh)
        return
      case 'user':
      case 'pushPull':
      case 'error':
    }
  }

  readonly #weigh = (nowMs: number): void => {
    for (let weighed = 0; weighed < NEWS_PER_TURN; weighed++) {
      const news = this.#inbox.take()
      if (!news) return
      this.carryOut(this.membership.hear(news, nowMs))
    }
    this.#timers.arm('inbox', nowMs, this.#weigh)
  }

  readonly #gossip = (nowMs: number): void => {
    this.sender.gossip(nowMs)
    this.onRound?.()
    this.#roundMs = nowMs + this.#options.config.gossipIntervalMs
    this.#armGossip(nowMs)
  }

  /**
   * Schedules the next gossip round if updates are queued. Rounds keep their phase, so that an update waits half an
   * interval on average.
   */
  #armGossip(nowMs: number): void {
    const { gossipIntervalMs: everyMs } = this.#options.config
    if (everyMs <= 0 || !this.sender.hasNews || this.#timers.isArmed('gossip')) return
    const missed = Math.max(0, Math.ceil((nowMs - this.#roundMs) / everyMs))
    this.#timers.arm('gossip', this.#roundMs + missed * everyMs, this.#gossip)
  }

  readonly #pushPull = (nowMs: number): void => {
    const [peer] = this.members.pick(1, this.#options.random, ({ state }) => state === 'alive')
    if (peer) supervise('gossip push/pull', this.exchange.pushPull(socketOf(peer), false))
    this.#armPushPull(nowMs)
  }

  readonly #armPushPull = (nowMs: number): void => {
    const everyMs = pushPullEveryMs(this.#options.config.pushPullIntervalMs, this.members.size)
    this.#timers.arm('pushPull', nowMs + everyMs, this.#pushPull)
  }

  #armSuspicion(): void {
    const atMs = this.membership.nextDeadlineMs()
    if (atMs === undefined) return this.#timers.cancel('suspicion')
    this.#timers.arm('suspicion', atMs, this.#expireSuspicions)
  }

  /**
   * Expires overdue suspicions. While this node's link is down no refutation can arrive, so the deadlines are extended
   * instead.
   */
  readonly #expireSuspicions = (nowMs: number): void => {
    const isSuspended = this.#options.isDetectionSuspended?.()
    if (isSuspended) this.membership.shift(SUSPICION_EXTENSION_MS)
    this.carryOut(isSuspended ? [] : this.membership.expire(nowMs))
  }

  /**
   * Handles a pause of this process. Timeouts that expired during the pause do not indicate remote failures, so the
   * current probe is abandoned and suspicions are extended.
   */
  #wake(pausedMs: number, nowMs: number): void {
    this.#probing.abandon(nowMs)
    this.membership.shift(pausedMs)
    this.#complain('this process was stopped for a while, and accuses nobody for it', {
      details: { pausedMs: Math.round(pausedMs) },
    })
  }

  #complain(about: string, fields: LogFields = {}): void {
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - (this.#complained.get(about) ?? -Infinity) < COMPLAIN_AGAIN_MS) return
    this.#complained.set(about, nowMs)
    this.#options.log.warn(about, fields)
  }
}

/**
 * Holds received membership updates until they are applied, so that pings can be acked without delay. Alive messages
 * have priority, and each class is last-in, first-out, because under load a refutation matters more than another
 * suspect message.
 */
export class Inbox {
  readonly #depth: number
  readonly #alive: News[] = []
  readonly #others: News[] = []

  /** Creates a queue that holds up to `depth` alive messages and up to `depth` other updates. */
  constructor(depth: number) {
    this.#depth = depth
  }

  get size(): number {
    return this.#alive.length + this.#others.length
  }

  /** Adds an update. Returns false if the queue is full and the update was dropped. */
  put(news: News): boolean {
    const queue = news.type === 'alive' ? this.#alive : this.#others
    if (queue.length >= this.#depth) return false
    queue.push(news)
    return true
  }

  take(): News | undefined {
    return this.#alive.pop() ?? this.#others.pop()
  }
}
