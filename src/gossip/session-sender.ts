// SPDX-License-Identifier: Apache-2.0
/**
 * Sends gossip over UDP: individual messages with piggybacked updates, periodic gossip rounds, and urgent broadcasts.
 */

import { countTokens, type TokenBucket } from '../lib/rate-limit.ts'
import type { Datagrams } from '../lib/sockets.ts'
import { Broadcasts, retransmitLimit } from './broadcasts.ts'
import { encodeMessage } from './codec.ts'
import type { GossipConfig } from './config.ts'
import { isDeadOrLeft, type Member, protocolMax, socketOf } from './member.ts'
import type { Members, Random } from './members.ts'
import type { News } from './membership.ts'
import type { GossipMessage } from './messages.ts'
import { COMPOUND_BYTES_PER_MESSAGE, COMPOUND_MAX_MESSAGES, type Envelope, packetRoom, sealPacket } from './packet.ts'

/**
 * Maximum number of members to which an urgent update is sent directly. In larger clusters, gossip reaches the rest.
 */
const MOST_TOLD_AT_ONCE = 64
/**
 * Number of times an urgent update is repeated. Even at one third packet loss, three transmissions reach nearly all
 * members.
 */
const REPEATS = 2
/**
 * Token bucket rate limit for urgent packets, so that a sender that forces repeated refutations cannot cause a flood.
 */
const BURST_PACKETS = 2048
const PACKETS_PER_SECOND = 512
/**
 * Packets shorter than this are not compressed. They rarely shrink, and the attempt costs as much as their encryption.
 */
const LEAST_COMPRESSED_BYTES = 256
/** The lowest memberlist protocol version that supports checksums. */
const CRC_PROTOCOL = 5

export type SenderOptions = Readonly<{
  datagrams: Datagrams
  envelope: Envelope
  members: Members
  random: Random
  config: GossipConfig
  /** Returns whether this member is in observer mode, in which nothing is sent to other members. */
  isHidden?: () => boolean
}>

export class Sender {
  sent = 0
  readonly #options: SenderOptions
  readonly #broadcasts = new Broadcasts()
  readonly #roomBytes: number
  readonly #uncompressed: Envelope
  readonly #urgent = new Map<string, { bytes: Uint8Array; repeats: number }>()
  /**
   * Caches the last encoded packet. A gossip round usually sends the same packet to all targets, and encoding costs
   * more than sending.
   */
  #last: Readonly<{ messages: readonly Uint8Array[]; crc: boolean; sealed: Uint8Array }> | undefined
  #urgentBucket: TokenBucket | undefined

  constructor(options: SenderOptions) {
    this.#options = options
    this.#uncompressed = { ...options.envelope, compress: false }
    this.#roomBytes = packetRoom(options.envelope, options.config.udpBufferSize)
  }

  get queued(): number {
    return this.#broadcasts.size
  }

  /** Returns whether a gossip round would send anything. */
  get hasNews(): boolean {
    return this.#broadcasts.size > 0 || this.#urgent.size > 0
  }

  hasQueued(about: string): boolean {
    return this.#broadcasts.has(about)
  }

  queue(about: string, news: News): void {
    this.#urgent.delete(about)
    this.#broadcasts.queue(about, encodeMessage(news))
  }

  /**
   * Queues an update and also sends it directly to all members, subject to the fan-out and rate limits. Returns the
   * number of live members to which it was sent.
   */
  tellAtOnce(about: string, news: News, nowMs: number): number {
    const bytes = encodeMessage(news)
    this.#broadcasts.queue(about, bytes)
    this.#urgent.set(about, { bytes, repeats: REPEATS })
    return this.#atOnce(about, bytes, nowMs)
  }

  /** Sends messages to a member and piggybacks queued updates on the same packet. */
  toMember(to: Member, ...messages: readonly GossipMessage[]): void {
    const encoded = messages.map(encodeMessage)
    this.#packet(to, [...encoded, ...this.#beside(encoded)])
  }

  /**
   * Sends one message to an arbitrary address. Nothing is piggybacked, so that a forged request cannot amplify traffic.
   */
  toStranger(to: Readonly<{ address: string; port: number }>, message: GossipMessage): void {
    this.sent++
    this.#options.datagrams.send(to, sealPacket([encodeMessage(message)], this.#options.envelope))
  }

  /** Sends queued updates to a few random members. Recently dead members are included, so that they can refute. */
  gossip(nowMs: number): void {
    const { members, random, config } = this.#options
    for (const [about, urgent] of this.#urgent) {
      this.#atOnce(about, urgent.bytes, nowMs)
      urgent.repeats--
      if (urgent.repeats === 0) this.#urgent.delete(about)
    }
    if (this.#broadcasts.size === 0) return
    const hears = ({ state, sinceMs }: Member): boolean =>
      state === 'alive' || state === 'suspect' || (state === 'dead' && nowMs - sinceMs <= config.gossipToTheDeadTimeMs)
    for (const to of members.pick(config.gossipNodes, random, hears)) {
      const messages = this.#beside([])
      if (messages.length === 0) return
      this.#packet(to, messages)
    }
  }

  #atOnce(about: string, bytes: Uint8Array, nowMs: number): number {
    const { members, random } = this.#options
    const tokens = countTokens(this.#urgentBucket, { burst: BURST_PACKETS, refillMs: 1000 / PACKETS_PER_SECOND }, nowMs)
    const most = Math.min(MOST_TOLD_AT_ONCE, Math.floor(tokens))
    const living = members.pick(most, random, (member) => !isDeadOrLeft(member))
    // Dead members may only be partitioned. The subject of the update must also receive it.
    const isToHear = (member: Member): boolean =>
      member.state === 'dead' || (member.name === about && isDeadOrLeft(member))
    const lost = members.pick(most - living.length, random, isToHear)
    for (const to of [...living, ...lost]) this.#packet(to, [bytes])
    this.#urgentBucket = { tokens: tokens - (living.length + lost.length), atMs: nowMs }
    return living.length
  }

  #beside(encoded: readonly Uint8Array[]): Uint8Array[] {
    if (this.#broadcasts.size === 0) return []
    const used = encoded.reduce((sum, { length }) => sum + length + COMPOUND_BYTES_PER_MESSAGE, 0)
    const { config, members } = this.#options
    const most = COMPOUND_MAX_MESSAGES - encoded.length
    const room = { roomBytes: this.#roomBytes - used, overheadBytes: COMPOUND_BYTES_PER_MESSAGE, most }
    return this.#broadcasts.take(room, retransmitLimit(config.retransmitMult, members.size))
  }

  #packet(to: Member, messages: readonly Uint8Array[]): void {
    if (this.#options.isHidden?.()) return
    this.sent++
    this.#options.datagrams.send(socketOf(to), this.#seal(messages, protocolMax(to) >= CRC_PROTOCOL))
  }

  #seal(messages: readonly Uint8Array[], crc: boolean): Uint8Array {
    const last = this.#last
    const isSame = last?.messages.length === messages.length && last.messages.every((one, at) => one === messages[at])
    if (isSame && last.crc === crc) return last.sealed
    const isShort = messages.reduce((sum, { length }) => sum + length, 0) < LEAST_COMPRESSED_BYTES
    const sealed = sealPacket(messages, isShort ? this.#uncompressed : this.#options.envelope, { crc })
    this.#last = { messages, crc, sealed }
    return sealed
  }
}
