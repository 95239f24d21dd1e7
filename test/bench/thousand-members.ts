// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates all members of a memberlist except one real speaker, as far as that speaker can observe. The members ack
 * its pings, serve push/pull, ping it once per second, and retransmit broadcasts as often as real members do. Its BFD
 * mesh peers run real BFD sessions. The members know an earlier instance of the speaker, as in a rolling update.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Watches } from '../../src/bfd/watches.ts'
import { retransmitLimit } from '../../src/gossip/broadcasts.ts'
import { encodeMessage } from '../../src/gossip/codec.ts'
import { LAN } from '../../src/gossip/config.ts'
import { Exchange } from '../../src/gossip/exchange.ts'
import { addressBytes, aliveOf, MEMBERLIST_VERSIONS, type Member, stateOf } from '../../src/gossip/member.ts'
import type { GossipMessage, RemoteState } from '../../src/gossip/messages.ts'
import { type Envelope, openPacket, sealPacket } from '../../src/gossip/packet.ts'
import { systemClock as clock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import type { Datagrams } from '../../src/lib/sockets.ts'
import { openBfdReflex } from '../../src/os/bfd-reflex.ts'
import { openNetwork } from '../../src/os/network.ts'
import { decodeMetadata, encodeMetadata, type Metadata } from '../../src/programs/speaker/ring/ring-metadata.ts'
import { watchPeers } from '../../src/programs/speaker/ring/watch-peers.ts'

export type RingNode = Readonly<{ name: string; address: string }>
export type PlayedRingPlan = Readonly<{ real: RingNode; others: readonly RingNode[]; port: number; key: Uint8Array }>

type Played = Readonly<{ member: Member; address: string; socket: Datagrams }>

const NOTHING = new Uint8Array(0)
const onFault = (fault: Error) => assert.fail(fault)

export class PlayedRing {
  readonly #plan: PlayedRingPlan
  readonly #envelope: Envelope
  readonly #played: Played[] = []
  readonly #watches: Watches[] = []
  readonly #watched: readonly string[]
  readonly #told = Promise.withResolvers<Metadata>()
  /** Metadata of the real speaker, on which the simulated members base theirs. */
  #own: Metadata | null = null

  constructor(plan: PlayedRingPlan) {
    this.#plan = plan
    this.#envelope = { key: plan.key, label: '', compress: true, verifyIncoming: true, verifyOutgoing: true }
    this.#watched = watchPeers(
      plan.real.name,
      plan.others.map(({ name }) => name),
    )
  }

  /** Binds the sockets. Each member advertises `metadata` with a distinct instance ID and MAC address. */
  async open(own: Metadata): Promise<void> {
    const { others, port } = this.#plan
    const network = openNetwork()
    this.#own = own
    for (const [at, { name, address }] of others.entries()) {
      const onReceived = (bytes: Uint8Array) => this.#receive(at, bytes)
      const socket = await network.bindDatagrams({ local: { address, port }, onReceived, onFault })
      const place = { name, address: addressBytes(address) ?? NOTHING, port, versions: MEMBERLIST_VERSIONS }
      const member: Member = { ...place, meta: this.#meta(at, {}), state: 'alive', incarnation: 1, sinceMs: 0 }
      this.#played.push({ member, address, socket })
    }
    const { real } = this.#plan
    const before = { name: real.name, address: addressBytes(real.address) ?? NOTHING, state: 'left' } as const
    const restarted = { ...this.#any().member, ...before }
    const exchange = new Exchange({
      self: this.#any().member,
      network,
      clock,
      envelope: this.#envelope,
      timeoutMs: LAN.tcpTimeoutMs,
      longestBytes: () => 2 ** 24,
      hosts: () => new Set([this.#plan.real.address]),
      states: () => [...this.#played.map(({ member }) => member), restarted].map(stateOf),
      onStates: (states) => this.#hear(states),
      onDrop: (why) => assert.fail(why),
      onCrowd: () => {},
    })
    const onReceived = exchange.serve.bind(exchange)
    await network.listenStreams({ local: { address: '0.0.0.0', port }, onReceived, onFault })
  }

  /** Waits until the real speaker has joined, then starts pinging it and starts the BFD sessions. */
  async begin(): Promise<void> {
    const { real, key } = this.#plan
    const { watchPort: port, start } = await this.#told.promise
    for (const { member, address } of this.#played.filter((one) => this.#watched.includes(one.member.name))) {
      const own = { local: { address, port }, start: decodeMetadata(member.meta)?.start ?? '', key }
      const around = { reflex: openBfdReflex(), random: Math.random, log: createLog('none') }
      const hooks = { onUp() {}, onLost() {}, onPaused() {} }
      const watches = new Watches({ ...own, ...around, ...hooks, intervalMs: 100, multiplier: 4 })
      watches.set([{ ...real, port, start }])
      this.#watches.push(watches)
    }
    setInterval(() => {
      const from = this.#any()
      const source = { sourceAddress: from.member.address, sourcePort: from.member.port, sourceNode: from.member.name }
      this.#send(from, { type: 'ping', sequence: 1, node: real.name, ...source })
    }, LAN.probeIntervalMs)
  }

  /** Whether all BFD mesh sessions with the real speaker are up. */
  get isWatched(): boolean {
    return this.#watches.every((watches) => watches.isUp(this.#plan.real.name))
  }

  /**
   * Simulates a speaker restart on a node that is not a BFD peer of the real speaker: the old instance leaves, and a
   * new one joins and starts announcing.
   */
  async replace(nth: number): Promise<void> {
    const member = this.#played.filter((one) => !this.#watched.includes(one.member.name))[nth]?.member
    assert(member)
    await this.#spread({ type: 'dead', incarnation: member.incarnation, node: member.name, from: member.name })
    const start = randomBytes(8).toString('hex')
    for (const announces of [false, true]) {
      member.incarnation++
      member.meta = this.#meta(nth, { start, announces })
      await this.#spread(aliveOf(member))
    }
  }

  /**
   * Sends a broadcast as often as the retransmit limit, which is how often each member of a real cluster receives it.
   */
  async #spread(news: GossipMessage): Promise<void> {
    for (let left = retransmitLimit(LAN.retransmitMult, this.#played.length + 1); left > 0; left--) {
      this.#send(this.#any(), news)
      await sleep(LAN.gossipIntervalMs / LAN.gossipNodes)
    }
  }

  #meta(at: number, fields: Partial<Metadata>): Uint8Array {
    assert(this.#own)
    const mac = `02:00:00:01:${[at >> 8, at & 255].map((byte) => byte.toString(16).padStart(2, '0')).join(':')}`
    return encodeMetadata({ ...this.#own, start: randomBytes(8).toString('hex'), macs: [mac], ...fields })
  }

  #hear(states: readonly RemoteState[]): void {
    const meta = states.find(({ name, state }) => name === this.#plan.real.name && state === 'alive')?.meta
    const told = meta && decodeMetadata(meta)
    if (told) this.#told.resolve(told)
  }

  #receive(at: number, bytes: Uint8Array): void {
    const [played, messages] = [this.#played[at], openPacket(bytes, this.#envelope)]
    assert(played && !('malformed' in messages))
    for (const message of messages) {
      if (message.type === 'ping') this.#send(played, { type: 'ack', sequence: message.sequence, payload: NOTHING })
    }
  }

  #any(): Played {
    return (
      this.#played[Math.floor(Math.random() * this.#played.length)] ?? assert.fail('there are no simulated members')
    )
  }

  #send({ socket }: Played, message: GossipMessage): void {
    const { real, port } = this.#plan
    socket.send({ address: real.address, port }, sealPacket([encodeMessage(message)], this.#envelope, { crc: true }))
  }
}
