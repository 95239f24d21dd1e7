// SPDX-License-Identifier: Apache-2.0
/** Sends by UDP: messages with as much queued news as fits in the packet, rounds of gossip, and urgent news. */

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

/** Members that get urgent news at once. In larger rings gossip reaches the rest. */
const MOST_TOLD_AT_ONCE = 64
/** How often urgent news is repeated. Even if a third of the packets is lost, three reach nearly all members. */
const REPEATS = 2
/** Limits the packets with urgent news: a sender that makes us refute again and again must not cause a flood. */
const BURST_PACKETS = 2048
const PACKETS_PER_SECOND = 512
/** Shorter packets hardly ever get shorter by compression, and the attempt takes as long as their encryption. */
const LEAST_COMPRESSED_BYTES = 256
/** The protocol version that supports checksums. */
const CRC_PROTOCOL = 5

export type SenderOptions = Readonly<{
  datagrams: Datagrams
  envelope: Envelope
  members: Members
  random: Random
  config: GossipConfig
  /** Nothing is sent to members while this holds. */
  isHidden?: () => boolean
}>

export class Sender {
  sent = 0
  readonly #options: SenderOptions
  readonly #broadcasts = new Broadcasts()
  readonly #roomBytes: number
  readonly #uncompressed: Envelope
  readonly #urgent = new Map<string, { bytes: Uint8Array; repeats: number }>()
  /** The last datagram. A round of gossip mostly tells all its members the same, and sealing costs more than sending. */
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

  /** Whether a round of gossip would send anything. */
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

  /** Queues the news, and sends it straight to all members within the limits. Returns how many live ones were told. */
  tellAtOnce(about: string, news: News, nowMs: number): number {
    const bytes = encodeMessage(news)
    this.#broadcasts.queue(about, bytes)
    this.#urgent.set(about, { bytes, repeats: REPEATS })
    return this.#atOnce(about, bytes, nowMs)
  }

  /** Sends messages to a member, with queued news in the same packet. */
  toMember(to: Member, ...messages: readonly GossipMessage[]): void {
    const encoded = messages.map(encodeMessage)
    this.#packet(to, [...encoded, ...this.#beside(encoded)])
  }

  /** Sends one message to any address. Nothing is added, so that a forged request cannot amplify traffic. */
  toStranger(to: Readonly<{ address: string; port: number }>, message: GossipMessage): void {
    this.sent++
    this.#options.datagrams.send(to, sealPacket([encodeMessage(message)], this.#options.envelope))
  }

  /** One round of gossip: to a few members, including those that died recently, so that they can refute. */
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
    // Dead members may only have been cut off. The member that the news is about has to hear it, too.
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
