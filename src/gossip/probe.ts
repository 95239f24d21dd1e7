// SPDX-License-Identifier: Apache-2.0
/**
 * SWIM's probe, one at a time: a ping; without an answer within `probeTimeoutMs`, other members are asked to ping, and
 * TCP is tried. A member that has not answered by the end of the interval is suspected. The interval, not the timeout,
 * grows with our own health score. The helpers also report that they got no answer (a nack): without these reports, we
 * are probably cut off ourselves.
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
  /** A suspect gets the accusation in the same packet, so that it can refute it at once. */
  | Readonly<{ type: 'ping'; to: Member; ping: Ping; accusation: Suspect | null }>
  | Readonly<{ type: 'askToPing'; helpers: readonly Member[]; request: Omit<IndirectPing, 'nack'> }>
  | Readonly<{ type: 'pingStream'; to: Member; ping: Ping; withinMs: number }>
  /** The member answered by TCP. Reported at the end of the interval. */
  | Readonly<{ type: 'answered'; name: string }>
  | Readonly<{ type: 'accuse'; name: string; incarnation: number }>

export type ProbeTable = Readonly<{
  members: Members
  awareness: Awareness
  random: Random
  /** The suspect that may soon be declared dead. */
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

/** The protocol versions that support nacks, and pings by TCP. */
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
    // A random start: a member that does not see our packets cannot guess the number and answer for others.
    this.#sequence = Math.floor(table.random() * 2 ** 32)
    // A random time in the interval, so that members that start together do not stay in step.
    this.#nextStartMs = nowMs + table.random() * knobs.probeIntervalMs
  }

  /** When `advance` is due. */
  get nextMs(): number {
    const running = this.#running
    if (!running) return this.#nextStartMs
    return running.isAsked ? running.deadlineMs : running.askAtMs
  }

  /** The members that were asked to ping for the running probe. */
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

  /** The name of the member that answered; undefined: this is not the expected answer. */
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

  /** An answer by TCP counts only at the end of the interval: one by UDP is worth more. */
  streamAck(sequence: number): void {
    if (this.#running?.ping.sequence === sequence) this.#running.isAnsweredByStream = true
  }

  /** This process was stopped and may have missed the answer: the probe ends without a result. */
  abandon(nowMs: number): void {
    if (!this.#running) return
    this.#running = undefined
    this.#nextStartMs = Math.max(this.#nextStartMs, nowMs)
  }

  #start(nowMs: number): ProbeAction[] {
    const { probeIntervalMs, probeTimeoutMs, gossipToTheDeadTimeMs } = this.#knobs
    // At most one probe starts per interval. After a longer one the next starts at once.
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

  /** Every other probe goes to a suspect: it hears of the accusation, and we may hear that it lives. */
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
    // If no helper would send a nack, each failure counts a little against us.
    this.#table.awareness.apply(nacksWanted > 0 ? Math.max(0, nacksWanted - nacks) : 1)
    return [{ type: 'accuse', name: target.name, incarnation }]
  }
}

/** Whether the member supports nacks. */
export function sendsNacks(member: Member): boolean {
  return protocolMax(member) >= NACK_PROTOCOL
}
