// SPDX-License-Identifier: Apache-2.0
/**
 * Performs the I/O of the SWIM failure detector: sends this member's probes, relays indirect pings for other members,
 * and acks their pings.
 */
import type { Clock } from '../lib/clock.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import { supervise } from '../lib/supervise.ts'
import type { Awareness } from './awareness.ts'
import { type Doubt, Doubts } from './detours.ts'
import type { Exchange } from './exchange.ts'
import { addressText, type Detour, isDeadOrLeft, isUsableAddress, type Member, socketOf } from './member.ts'
import type { Members, Random } from './members.ts'
import type { Effect, SwimMembership } from './membership.ts'
import type { Ack, GossipMessage, IndirectPing, Nack, Ping } from './messages.ts'
import { type ProbeAction, type ProbeKnobs, SwimProber, sendsNacks } from './probe.ts'
import type { Sender } from './session-sender.ts'
import type { Timers } from './session-timers.ts'

type Parts = Readonly<{
  members: Members
  membership: SwimMembership
  awareness: Awareness
  sender: Sender
  exchange: Exchange
  timers: Timers
  clock: Clock
  random: Random
  carryOut: (effects: readonly Effect[]) => unknown
  /**
   * Returns whether this node's link is down, in which case a failed probe would not indicate a failure of its target.
   */
  isSuspended: () => boolean
}>

export class Probing {
  readonly #parts: Parts
  readonly #knobs: ProbeKnobs
  readonly #prober: SwimProber
  readonly #relays: Relays
  readonly #doubts = new Doubts()

  constructor(parts: Parts, knobs: ProbeKnobs) {
    this.#parts = parts
    this.#knobs = knobs
    const { members, membership, awareness, random, clock } = parts
    const table = { members, awareness, random, mostEndangered: () => membership.mostEndangered() }
    this.#prober = new SwimProber(table, knobs, clock.monotonicMs())
    this.#relays = new Relays(knobs.probeTimeoutMs)
  }

  /** Starts periodic probing. With an interval of 0 no member is probed, but incoming pings are still acked. */
  begin(): void {
    if (this.#knobs.probeIntervalMs > 0) this.#armProbe()
  }

  /**
   * Discards all pending probes, indirect pings and path checks, because this process was paused and may have missed
   * acks.
   */
  abandon(nowMs: number): void {
    this.#prober.abandon(nowMs)
    this.#relays.clear()
    this.#doubts.clear()
  }

  hear(message: Ping | IndirectPing | Ack | Nack, from: SocketAddress): void {
    switch (message.type) {
      case 'ping':
        return this.#answer(message, from)
      case 'indirectPing':
        return this.#pingFor(message, from)
      case 'ack':
        return this.#hearAck(message.sequence, from)
      case 'nack':
        return this.#prober.nack(message.sequence)
    }
  }

  #answer(ping: Ping, from: SocketAddress): void {
    if (ping.node !== '' && ping.node !== this.#parts.members.self.name) return
    const ack = { type: 'ack', sequence: ping.sequence, payload: new Uint8Array(0) } as const
    const to = sourceOf(ping) ?? from
    const member = this.#memberAt(ping.sourceNode, to)
    if (!member || !isDeadOrLeft(member)) return this.#send(ping.sourceNode, to, ack)
    // The sender is alive but recorded here as dead or left. It is no longer probed, so without this dead message it
    // would learn of its state only at the next push/pull. It may also refute a leave, because an attacker may have
    // replayed the leave of a previous process.
    const { name: node, incarnation } = member
    const death = { type: 'dead', incarnation, node, from: this.#parts.members.self.name } as const
    this.#parts.sender.toMember(member, ack, death)
  }

  #pingFor(request: IndirectPing, from: SocketAddress): void {
    const to = { address: request.target, port: request.port }
    if (!isUsableAddress(to.address) || to.port === 0) return
    const sequence = this.#prober.nextSequence()
    const asked = { to: sourceOf(request) ?? from, sequence: request.sequence, wantsNack: request.nack }
    if (!this.#relays.add(sequence, asked, this.#parts.clock.monotonicMs())) return
    this.#send(request.node, socketOf(to), this.#ping(request.node, sequence))
    this.#armRelays()
  }

  #ping(node: string, sequence: number): Ping {
    const { address, port, name } = this.#parts.members.self
    return { type: 'ping', sequence, node, sourceAddress: address, sourcePort: port, sourceNode: name }
  }

  #hearAck(sequence: number, from: SocketAddress): void {
    const helper = this.#prober.helpers.find(({ name }) => this.#memberAt(name, from))
    const answered = this.#prober.ack(sequence)
    if (answered !== undefined) {
      this.#answered(answered, helper && { way: 'relay', by: helper.name })
      return this.#armProbe()
    }
    const doubted = this.#doubts.ack(sequence)
    if (doubted !== undefined) return this.#answered(doubted, undefined)
    const relay = this.#relays.ack(sequence)
    if (relay) this.#tell(relay, 'ack')
  }

  #answered(name: string, detour: Detour | undefined): void {
    const { membership, members, clock, timers, carryOut } = this.#parts
    membership.answered(name)
    const member = members.get(name)
    if (!member) return
    member.answeredMs = clock.monotonicMs()
    if (detour?.way !== 'relay') {
      this.#doubts.end(name)
      const effects = membership.reachedBy(member, detour)
      if (effects.length > 0) carryOut(effects)
    } else if (member.detour?.way !== 'relay') {
      this.#doubts.begin({ name, by: detour.by, sequence: this.#prober.nextSequence() })
      if (!timers.isArmed('detours')) timers.arm('detours', member.answeredMs, this.#pingDoubted)
    }
  }

  readonly #pingDoubted = (nowMs: number): void => {
    const { members, sender, timers } = this.#parts
    for (const doubt of this.#doubts.take()) {
      const member = members.get(doubt.name)
      // Do not piggyback updates: each has a limited number of transmissions, and this path probably loses them.
      if (!member) this.#doubts.end(doubt.name)
      else if (doubt.pingsLeft > 0) sender.toStranger(socketOf(member), this.#ping(member.name, doubt.sequence))
      else supervise('gossip ping by TCP', this.#settle(member, doubt))
    }
    if (this.#doubts.size > 0) timers.arm('detours', nowMs + this.#knobs.probeTimeoutMs / 2, this.#pingDoubted)
  }

  /**
   * Finishes a direct path check in which no UDP ping was acked. A TCP ping decides whether the member is reachable
   * over TCP or only through the relay.
   */
  async #settle(member: Member, doubt: Doubt): Promise<void> {
    const { exchange, membership, carryOut } = this.#parts
    const { disableTcpPings, probeTimeoutMs } = this.#knobs
    const ping = this.#ping(member.name, doubt.sequence)
    const byTcp = !disableTcpPings && (await exchange.ping(socketOf(member), ping, probeTimeoutMs))
    if (this.#doubts.ack(doubt.sequence) === undefined || isDeadOrLeft(member)) return
    carryOut(membership.reachedBy(member, byTcp ? { way: 'tcp' } : { way: 'relay', by: doubt.by }))
  }

  #tell({ to, sequence }: Relay, type: 'ack' | 'nack'): void {
    const message = type === 'ack' ? ({ type, sequence, payload: new Uint8Array(0) } as const) : { type, sequence }
    this.#parts.sender.toStranger(to, message)
  }

  /** Sends a message, and piggybacks queued updates only if the destination is a member at its known address. */
  #send(name: string, to: SocketAddress, message: GossipMessage): void {
    const member = this.#memberAt(name, to)
    if (member) this.#parts.sender.toMember(member, message)
    else this.#parts.sender.toStranger(to, message)
  }

  #memberAt(name: string, { address, port }: SocketAddress): Member | undefined {
    const member = this.#parts.members.get(name)
    return member?.port === port && addressText(member.address) === address ? member : undefined
  }

  readonly #probe = (nowMs: number): void => {
    if (this.#parts.isSuspended()) {
      this.abandon(nowMs)
      return this.#parts.timers.arm('probe', nowMs + this.#knobs.probeIntervalMs, this.#probe)
    }
    for (const action of this.#prober.advance(nowMs)) this.#act(action, nowMs)
    this.#armProbe()
  }

  #act(action: ProbeAction, nowMs: number): void {
    switch (action.type) {
      case 'ping':
        return this.#parts.sender.toMember(
          action.to,
          ...(action.accusation ? [action.ping, action.accusation] : [action.ping]),
        )
      case 'askToPing':
        for (const to of action.helpers) this.#parts.sender.toMember(to, { ...action.request, nack: sendsNacks(to) })
        return
      case 'pingStream':
        return supervise('gossip ping by TCP', this.#pingStream(action))
      case 'answered':
        return this.#answered(action.name, { way: 'tcp' })
      case 'accuse':
        this.#parts.carryOut(this.#parts.membership.accuse(action.name, action.incarnation, nowMs))
    }
  }

  async #pingStream({ to, ping, withinMs }: Extract<ProbeAction, { type: 'pingStream' }>): Promise<void> {
    if (await this.#parts.exchange.ping(socketOf(to), ping, withinMs)) this.#prober.streamAck(ping.sequence)
  }

  #armProbe(): void {
    this.#parts.timers.arm('probe', this.#prober.nextMs, this.#probe)
  }

  #armRelays(): void {
    const atMs = this.#relays.nextMs()
    if (atMs === undefined || this.#parts.timers.isArmed('relays')) return
    this.#parts.timers.arm('relays', atMs, (nowMs) => {
      for (const relay of this.#relays.expire(nowMs)) this.#tell(relay, 'nack')
      this.#armRelays()
    })
  }
}

/** Returns the address at which the sender of a ping expects the ack, or undefined for older members that send none. */
function sourceOf(ping: Ping | IndirectPing): SocketAddress | undefined {
  const { sourceAddress, sourcePort } = ping
  if (sourcePort === 0 || !isUsableAddress(sourceAddress)) return undefined
  return { address: addressText(sourceAddress), port: sourcePort }
}

type Relay = Readonly<{ to: SocketAddress; sequence: number; wantsNack: boolean }>
type Waiting = Relay & { readonly nackAtMs: number; readonly endMs: number; isNacked: boolean }

/** Maximum number of indirect pings relayed concurrently. Further requests are ignored. */
const MOST_RELAYS = 512
/**
 * Fraction of the probe timeout after which a nack is sent, so that it arrives within the timeout (Lifeguard, §IV-A).
 */
const NACK_AFTER = 0.8

/**
 * Tracks the indirect pings that this member relays for others. The requester receives the ack under its own sequence
 * number, or a nack if no ack arrives in time.
 */
export class Relays {
  readonly #timeoutMs: number
  /** Pending requests by local sequence number. All have the same timeout, so insertion order is expiry order. */
  readonly #waiting = new Map<number, Waiting>()

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  /**
   * Registers a request under the sequence number of the local ping. Returns false if too many requests are pending.
   */
  add(ours: number, relay: Relay, nowMs: number): boolean {
    if (this.#waiting.size >= MOST_RELAYS) return false
    const [nackAtMs, endMs] = [nowMs + this.#timeoutMs * NACK_AFTER, nowMs + this.#timeoutMs]
    this.#waiting.set(ours, { ...relay, nackAtMs, endMs, isNacked: !relay.wantsNack })
    return true
  }

  /** Removes and returns the request whose local ping was acked, or returns undefined if there is none. */
  ack(ours: number): Relay | undefined {
    const relay = this.#waiting.get(ours)
    this.#waiting.delete(ours)
    return relay
  }

  /** Returns the requests for which a nack is now due, and removes those that have timed out. */
  expire(nowMs: number): Relay[] {
    const nacks: Relay[] = []
    for (const [ours, waiting] of this.#waiting) {
      if (waiting.nackAtMs > nowMs) break
      if (!waiting.isNacked) nacks.push(waiting)
      waiting.isNacked = true
      if (waiting.endMs <= nowMs) this.#waiting.delete(ours)
    }
    return nacks
  }

  /** Returns when `expire` must be called next, or undefined if no request is pending. */
  nextMs(): number | undefined {
    let next: number | undefined
    for (const { nackAtMs, endMs, isNacked } of this.#waiting.values()) {
      next = Math.min(next ?? Infinity, isNacked ? endMs : nackAtMs)
      if (!isNacked) break
    }
    return next
  }

  /** Drops all pending requests without sending nacks, because this process was paused and may have missed the acks. */
  clear(): void {
    this.#waiting.clear()
  }
}
