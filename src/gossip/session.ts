// SPDX-License-Identifier: Apache-2.0
/**
 * A gossip cluster member that implements the protocol of hashicorp/memberlist v0.5 (SWIM with Lifeguard), as used by
 * MetalLB's speakers. This file owns the sockets and contains no protocol logic: `membership-state.ts` applies updates,
 * `failure-detector.ts` probes the other members, and `broadcast-queue.ts` selects what to send.
 *
 * Differences from memberlist:
 *
 * - Updates that originate here (deaths, leaves, refutations, new metadata) are sent directly to all members.
 * - A process that was paused suspects no member because of the pause.
 * - A member that a faster failure detector (BFD) considers alive is not declared dead on a dead message alone.
 * - A member with an incompatible protocol version is excluded without failing the whole push/pull.
 * - A member that restarts in a large cluster does not rebroadcast the state list that it receives.
 */
import { Fault } from '../lib/fault.ts'
import type { Datagrams, NetworkFault, SocketAddress, StreamServer } from '../lib/sockets.ts'
import {
  addressBytes,
  isDeadOrLeft,
  MEMBERLIST_VERSIONS,
  type Member,
  type MemberView,
  socketOf,
  viewOf,
} from './member.ts'
import type { Gossip, GossipCounters, GossipListener, GossipOptions, Namesake } from './session-options.ts'
import { Participant } from './session-participant.ts'

export type { MemberView } from './member.ts'
export type { Gossip, GossipCounters, GossipListener, GossipOptions, Namesake } from './session-options.ts'

/** Number of concurrent push/pulls in one `join`, and in one `resync`, which succeeds with the first response. */
const JOINS_AT_ONCE = 8
const RESYNC_WITH = 3
/** Time allowed for the kernel to accept the packets that were sent. */
const FLUSH_MS = 5

class Session implements Gossip {
  readonly local: SocketAddress
  readonly #options: GossipOptions
  readonly #participant: Participant
  readonly #sockets: Sockets

  constructor(options: GossipOptions, participant: Participant, sockets: Sockets) {
    this.local = sockets.datagrams.local
    this.#options = options
    this.#participant = participant
    this.#sockets = sockets
  }

  listen(listener: GossipListener): void {
    this.#participant.listener = listener
  }

  get isHidden(): boolean {
    return this.#participant.isHidden
  }

  get predecessor(): Uint8Array | null {
    return this.#participant.predecessor
  }

  appear(): void {
    this.#participant.appear()
  }

  async join(peers: readonly SocketAddress[]): Promise<number> {
    const own = socketOf(this.#participant.members.self)
    const waiting = peers.filter(({ address, port }) => address !== own.address || port !== own.port)
    let joined = 0
    const work = async (): Promise<void> => {
      for (let peer = waiting.shift(); peer; peer = waiting.shift()) {
        if (await this.#participant.exchange.pushPull(peer, true)) joined++
      }
    }
    await Promise.all(Array.from({ length: Math.min(JOINS_AT_ONCE, waiting.length) }, work))
    return joined
  }

  async hasNamesakeAt(place: SocketAddress, timeoutMs: number): Promise<boolean> {
    return await this.#ping(this.#participant.members.self.name, place, timeoutMs)
  }

  async answers(name: string, timeoutMs: number): Promise<boolean> {
    const member = this.#participant.members.get(name)
    return member !== undefined && (await this.#ping(name, socketOf(member), timeoutMs))
  }

  async #ping(node: string, place: SocketAddress, timeoutMs: number): Promise<boolean> {
    const { self } = this.#participant.members
    // A random sequence number prevents a recorded ack from being replayed.
    const sequence = Math.floor(this.#options.random() * 2 ** 32)
    const source = { sourceAddress: self.address, sourcePort: self.port, sourceNode: self.name }
    return await this.#participant.exchange.ping(place, { type: 'ping', sequence, node, ...source }, timeoutMs)
  }

  replace({ incarnation }: Namesake): void {
    this.appear()
    this.#participant.carryOut(this.#participant.membership.replace(incarnation))
  }

  members(): readonly MemberView[] {
    return this.#participant.members.all().map(viewOf)
  }

  setMeta(meta: Uint8Array): void {
    this.#participant.carryOut(this.#participant.membership.setMeta(meta))
  }

  declareDead(name: string): void {
    this.#participant.carryOut(this.#participant.membership.declareDead(name, this.#nowMs()))
  }

  revokeRecentDeaths(withinMs: number): void {
    const nowMs = this.#nowMs()
    this.#participant.carryOut(this.#participant.membership.revokeDeaths(nowMs - withinMs, nowMs))
  }

  async resync(): Promise<boolean> {
    const { members, exchange } = this.#participant
    const peers = members.pick(RESYNC_WITH, this.#options.random, ({ state }) => state === 'alive')
    const { promise, resolve } = Promise.withResolvers<boolean>()
    const all = peers.map(async (peer) => {
      if (await exchange.pushPull(socketOf(peer), false)) resolve(true)
    })
    return await Promise.race([promise, Promise.all(all).then(() => false)])
  }

  async leave(timeoutMs: number): Promise<void> {
    const { members, membership, sender } = this.#participant
    const others = members.all().filter((member) => member !== members.self && !isDeadOrLeft(member)).length
    const told = this.#participant.carryOut(membership.leave(this.#nowMs()))
    if (others === 0) return
    const { promise, resolve } = Promise.withResolvers<void>()
    const waitMs = told >= others ? Math.min(FLUSH_MS, timeoutMs) : timeoutMs
    const timer = this.#options.clock.after(waitMs, resolve)
    this.#participant.onRound = () => {
      if (!sender.hasQueued(members.self.name)) resolve()
    }
    await promise
    timer.cancel()
  }

  close(): void {
    this.#participant.close()
    this.#sockets.datagrams.close()
    this.#sockets.streams.close()
  }

  counters(): GossipCounters {
    const { drops, sender, received, awareness } = this.#participant
    const { sent, queued } = sender
    return { drops: { ...drops }, sent, received, healthScore: awareness.score, queued }
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }
}

/**
 * Binds the UDP and TCP sockets and starts a memberlist member. Rejects with a network error, whose code is `noAddress`
 * if the bind address cannot be advertised to other members.
 */
export async function openGossip(options: GossipOptions): Promise<Gossip> {
  const address = addressBytes(options.bind.address)
  if (!address) {
    throw new Fault<NetworkFault>(
      { code: 'noAddress' },
      `others cannot be told ${options.bind.address}: an address is needed`,
    )
  }
  const heard: Heard = { participant: null }
  const sockets = await bindBoth(options, heard)
  const { port } = sockets.datagrams.local
  const { name, meta, versions = MEMBERLIST_VERSIONS } = options
  const sinceMs = options.clock.monotonicMs()
  // Start above the incarnation of any previous process, because some members may still record that one as left and
  // ignore lower numbers.
  const incarnation = Math.max(1, Math.floor(options.clock.wallMs() / 1000))
  const self: Member = { name, address, port, meta, versions, state: 'alive', incarnation, sinceMs }
  const participant = new Participant(options, self, sockets.datagrams)
  for (const member of options.known ?? []) {
    participant.members.add({ ...member, state: 'alive', sinceMs }, options.random)
  }
  heard.participant = participant
  participant.begin()
  return new Session(options, participant, sockets)
}

type Sockets = Readonly<{ datagrams: Datagrams; streams: StreamServer }>
/** Holds the dispatcher for incoming data, which is null until it has been created. */
type Heard = { participant: Participant | null }

/** Maximum number of bind attempts with port 0. The port that the kernel selects for UDP may be in use for TCP. */
const BIND_TRIES = 10

/**
 * Binds a UDP socket for short messages and a TCP listener for long ones to the same port. Rejects with a network
 * error.
 */
async function bindBoth({ network, bind, log }: GossipOptions, heard: Heard): Promise<Sockets> {
  const onFault = (fault: Error): void => log.warn('socket of the ring', { error: fault.message })
  for (let tries = 1; ; tries++) {
    const datagrams = await network.bindDatagrams({
      local: bind,
      onReceived: (bytes, from) => heard.participant?.receive(bytes, from),
      onFault,
    })
    try {
      const streams = await network.listenStreams({
        local: { ...bind, port: datagrams.local.port },
        onReceived: (stream) => (heard.participant ? heard.participant.exchange.serve(stream) : stream.destroy()),
        onFault,
      })
      return { datagrams, streams }
    } catch (thrown) {
      datagrams.close()
      if (bind.port !== 0 || tries === BIND_TRIES) throw thrown
    }
  }
}
