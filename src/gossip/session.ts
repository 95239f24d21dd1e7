// SPDX-License-Identifier: Apache-2.0
/**
 * A member of a ring that speaks the protocol of hashicorp/memberlist v0.5 (SWIM with Lifeguard), as MetalLB's speakers
 * do. The session owns sockets and timers and decides nothing: `membership.ts` applies news, `probe.ts` checks the
 * other members, `broadcasts.ts` chooses what to send.
 *
 * Differences from memberlist: our own news (deaths, leaving, refutations, new metadata) goes straight to all members.
 * A process that was stopped accuses nobody. A member that a faster check sees alive does not die because of rumours. A
 * member with an incompatible protocol stays out alone, instead of failing the exchange. A member that restarts in a
 * large ring does not repeat the list that it gets.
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

/** Push/pulls of one `join` at the same time, and those of one `resync`, of which the first success counts. */
const JOINS_AT_ONCE = 8
const RESYNC_WITH = 3
/** The time for the kernel to take the sent packets. */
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
    // The answer has to have this number, which a recorded one does not.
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

/** Binds the sockets and starts. Rejects with Fault<NetworkFault>; `noAddress`: others cannot be told the address. */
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
  // Higher than that of any earlier process: some members may still know it as left, and ignore anything older.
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
/** The receiver of incoming data; null until it exists. */
type Heard = { participant: Participant | null }

/** If the system chooses the port for UDP, that port may be taken for TCP. */
const BIND_TRIES = 10

/** Binds the sockets of a member to one port: UDP for short messages, TCP for long ones. Rejects with Fault<NetworkFault>. */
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
