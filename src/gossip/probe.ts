// SPDX-License-Identifier: Apache-2.0
/**
 * The SWIM failure detector, which runs one probe at a time. It sends a direct ping. Without an ack within
 * `probeTimeoutMs`, it asks other members for indirect pings and tries TCP. A member that has not acked by the end of
 * the probe interval becomes suspect. The interval, but not the timeout, grows with the local health score. Helpers
 * send a nack if their ping fails, so missing nacks suggest that this member itself is partitioned.
 */
import type { Awareness } from './awareness.ts'
import { type Member, protocolMax } from './member.ts'
import type { Members, Random } from './members.ts'
import type { IndirectPing, Ping, Suspect } from './messages.ts'

export type ProbeKnobs = Readonly<{
  probeIntervalMs: number
  probeTimeoutMs: number
  indirectChecks: number
  disableTcpPings: boolean
  gossipToTheDeadTimeMs: number
}>

export type ProbeAction =
  /**
   * Sends a direct ping. A ping to a suspect piggybacks the suspect message, so that the member can refute it
   * immediately.
   */
  | Readonly<{ type: 'ping'; to: Member; ping: Ping; accusation: Suspect | null }>
  | Readonly<{ type: 'askToPing'; helpers: readonly Member[]; request: Omit<IndirectPing, 'nack'> }>
  | Readonly<{ type: 'pingStream'; to: Member; ping: Ping; withinMs: number }>
  /** The member acked only over TCP. This is reported at the end of the probe interval. */
  | Readonly<{ type: 'answered'; name: string }>
  | Readonly<{ type: 'accuse'; name: string; incarnation: number }>

export type ProbeTable = Readonly<{
  members: Members
  awareness: Awareness
  random: Random
  /** Returns the name of the suspect that is closest to being declared dead. */
  mostEndangered: () => string | undefined
}>

type Running = {
  readonly target: Member
  readonly ping: Ping
  readonly incarnation: number
  readonly deadlineMs: number
  readonly askAtMs: number
  isAsked: boolean
  helpers: readonly Member[]
  isAnsweredByStream: boolean
  nacksWanted: number
  nacks: number
}

/** The lowest memberlist protocol versions that support nacks and TCP pings. */
const NACK_PROTOCOL = 4
const STREAM_PING_PROTOCOL = 3

export class SwimProber {
  readonly #table: ProbeTable
  readonly #knobs: ProbeKnobs
  #isRoundsTurn = true
  #sequence: number
  #running: Running | undefined
  #nextStartMs: number

  constructor(table: ProbeTable, knobs: ProbeKnobs, nowMs: number) {
    this.#table = table
    this.#knobs = knobs
    // Start at a random sequence number, so that an off-path member cannot guess it and forge acks for others.
    this.#sequence = Math.floor(table.random() * 2 ** 32)
    // Start at a random offset in the interval, so that members that start together do not probe in lockstep.
    this.#nextStartMs = nowMs + table.random() * knobs.probeIntervalMs
  }

  /** Returns when `advance` must be called next, in monotonic milliseconds. */
  get nextMs(): number {
    const running = this.#running
    if (!running) return this.#nextStartMs
    return running.isAsked ? running.deadlineMs : running.askAtMs
  }

  /** Returns the members that were asked to send indirect pings for the current probe. */
  get helpers(): readonly Member[] {
    return this.#running?.helpers ?? []
  }

  nextSequence(): number {
    this.#sequence = (this.#sequence + 1) >>> 0
    return this.#sequence
  }

  advance(nowMs: number): ProbeAction[] {
    const running = this.#running
    const actions: ProbeAction[] = []
    if (running && !running.isAsked && nowMs >= running.askAtMs) actions.push(...this.#ask(running, nowMs))
    if (running && nowMs >= running.deadlineMs) actions.push(...this.#giveVerdict(running))
    if (!this.#running && nowMs >= this.#nextStartMs) actions.push(...this.#start(nowMs))
    return actions
  }

  /**
   * Handles an ack. Returns the name of the probed member, or undefined if the sequence number does not match the
   * current probe.
   */
  ack(sequence: number): string | undefined {
    const running = this.#running
    if (running?.ping.sequence !== sequence) return undefined
    this.#table.awareness.apply(-1)
    this.#running = undefined
    return running.target.name
  }

  nack(sequence: number): void {
    if (this.#running?.ping.sequence === sequence) this.#running.nacks++
  }

  /**
   * Records an ack received over TCP. It takes effect only at the end of the interval, because a UDP ack is preferred.
   */
  streamAck(sequence: number): void {
    if (this.#running?.ping.sequence === sequence) this.#running.isAnsweredByStream = true
  }

  /** Ends the current probe without a result, because this process was paused and may have missed the ack. */
  abandon(nowMs: number): void {
    if (!this.#running) return
    this.#running = undefined
    this.#nextStartMs = Math.max(this.#nextStartMs, nowMs)
  }

  #start(nowMs: number): ProbeAction[] {
    const { probeIntervalMs, probeTimeoutMs, gossipToTheDeadTimeMs } = this.#knobs
    // At most one probe starts per interval. If a probe takes longer, the next one starts immediately after it.
    this.#nextStartMs = nowMs + probeIntervalMs
    const target =
      this.#endangered() ?? this.#table.members.nextToProbe(nowMs - gossipToTheDeadTimeMs, this.#table.random)
    if (!target) return []
    const { self } = this.#table.members
    const from = { sourceAddress: self.address, sourcePort: self.port, sourceNode: self.name }
    const ping: Ping = { type: 'ping', sequence: this.nextSequence(), node: target.name, ...from }
    const { incarnation } = target
    const deadlineMs = nowMs + this.#table.awareness.scale(probeIntervalMs)
    const askAtMs = Math.min(nowMs + probeTimeoutMs, deadlineMs)
    const fresh = { isAsked: false, helpers: [], isAnsweredByStream: false, nacksWanted: 0, nacks: 0 }
    this.#running = { target, ping, incarnation, deadlineMs, askAtMs, ...fresh }
    const accusation = { type: 'suspect', incarnation, node: target.name, from: self.name } as const
    return [{ type: 'ping', to: target, ping, accusation: target.state === 'alive' ? null : accusation }]
  }

  /**
   * Returns the most urgent suspect on every second call. Probing it delivers the suspect message and may show that it
   * is alive.
   */
  #endangered(): Member | undefined {
    const name = this.#isRoundsTurn ? undefined : this.#table.mostEndangered()
    this.#isRoundsTurn = !this.#isRoundsTurn
    return name === undefined ? undefined : this.#table.members.get(name)
  }

  #ask(running: Running, nowMs: number): ProbeAction[] {
    const { target, ping, deadlineMs } = running
    running.isAsked = true
    const canHelp = (member: Member): boolean => member !== target && member.state === 'alive'
    const helpers = this.#table.members.pick(this.#knobs.indirectChecks, this.#table.random, canHelp)
    running.helpers = helpers
    running.nacksWanted = helpers.filter(sendsNacks).length
    const { address, port } = target
    const actions: ProbeAction[] = []
    if (helpers.length > 0) {
      actions.push({ type: 'askToPing', helpers, request: { ...ping, type: 'indirectPing', target: address, port } })
    }
    if (!this.#knobs.disableTcpPings && protocolMax(target) >= STREAM_PING_PROTOCOL && deadlineMs > nowMs) {
      actions.push({ type: 'pingStream', to: target, ping, withinMs: deadlineMs - nowMs })
    }
    return actions
  }

  #giveVerdict({ target, incarnation, isAnsweredByStream, nacksWanted, nacks }: Running): ProbeAction[] {
    this.#running = undefined
    if (isAnsweredByStream) {
      this.#table.awareness.apply(-1)
      return [{ type: 'answered', name: target.name }]
    }
    // If no helper supports nacks, each failed probe worsens the local health score by one.
    this.#table.awareness.apply(nacksWanted > 0 ? Math.max(0, nacksWanted - nacks) : 1)
    return [{ type: 'accuse', name: target.name, incarnation }]
  }
}

/** Returns whether a member's protocol version supports nacks for indirect pings. */
export function sendsNacks(member: Member): boolean {
  return protocolMax(member) >= NACK_PROTOCOL
}
