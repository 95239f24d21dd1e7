// SPDX-License-Identifier: Apache-2.0
/**
 * Schedules this node's health checks, each of which is probed every 2 s. Probes are spread over the interval, so that
 * two hundred checks cause no burst. Each tenant (namespace) has a fixed number of concurrent probe slots. A hung probe
 * occupies a slot but delays no other probe while slots are free. If none is free, the tenant's further probes wait, at
 * most one per check.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import { supervise } from '../lib/supervise.ts'
import { type GateSession, NEW_GATE, type ProbeResult, type ProbeState, step } from './fsm.ts'

export type { ProbeResult, ProbeState } from './fsm.ts'

/** Target of a health check, which is probed with `GET http://<node address>:<port><path>`. */
export type ProbeTarget = Readonly<{ port: number; path: string }>

/** A health check to run, with the names of all tenants (namespaces) that request it. */
export type WantedGate = ProbeTarget & Readonly<{ askers: readonly string[] }>

export type GatesOptions = Readonly<{
  /**
   * Sends one probe. It must not reject and should finish within a second. A probe that does not finish is treated as
   * failed.
   */
  probe(gate: ProbeTarget): Promise<ProbeResult>
  clock: Clock
  /** Called when the status of a health check changes. The reason is a message without a trailing period. */
  onChange(gate: ProbeTarget, state: ProbeState, why: string): void
}>

/**
 * Interval between the probes of one health check. A shorter interval would detect failures sooner at the cost of more
 * probes. A check fails after three intervals (6 s).
 */
export const INTERVAL_MS = 2000
/** Maximum number of concurrent health probes per tenant (namespace). */
export const MOST_AT_ONCE = 50
const MOMENTS = 100
/** Time after which a probe is considered hung. It is then treated as failed and its slot is reused. */
const HANGS_MS = 1500

type Probed = {
  gate: WantedGate
  readonly atMs: number
  session: GateSession
  timer: Timer | null
  /** The running or waiting probe, or null if there is none. */
  turn: Turn | null
}

/**
 * One probe of a health check. `begun` is null while it waits for a slot, and afterwards names the tenant whose slot it
 * uses.
 */
type Turn = { begun: Readonly<{ sinceMs: number; asker: string }> | null }

export class Gates {
  readonly #options: GatesOptions
  readonly #startMs: number
  readonly #spread = new Spread({ intervalMs: INTERVAL_MS, moments: MOMENTS })
  readonly #probed = new Map<string, Probed>()
  readonly #waiting = new Set<Probed>()
  /** Number of probe slots in use, by tenant. */
  readonly #taken = new Map<string, number>()

  constructor(options: GatesOptions) {
    this.#options = options
    this.#startMs = options.clock.monotonicMs()
  }

  /** Replaces the set of health checks. New checks start as `unknown`, and the state of removed checks is discarded. */
  set(gates: readonly WantedGate[]): void {
    const wanted = new Map(gates.map((gate) => [keyOf(gate), gate]))
    for (const [key, probed] of this.#probed) if (!wanted.has(key)) this.#drop(key, probed)
    for (const [key, gate] of wanted) {
      const probed = this.#probed.get(key)
      if (probed) probed.gate = gate
      else this.#add(key, gate)
    }
    this.#fillPlaces()
  }

  /** Returns the status of a health check, or `unknown` if it is not scheduled. */
  stateOf(gate: ProbeTarget): ProbeState {
    return this.#probed.get(keyOf(gate))?.session.state ?? 'unknown'
  }

  /** Stops all health checks. The results of running probes are ignored. */
  close(): void {
    for (const [key, probed] of this.#probed) this.#drop(key, probed)
  }

  #add(key: string, gate: WantedGate): void {
    const phaseMs = this.#phaseMs()
    const atMs = this.#spread.take(phaseMs)
    const probed: Probed = { gate, atMs, session: NEW_GATE, timer: null, turn: null }
    this.#probed.set(key, probed)
    this.#arm(probed, (atMs - phaseMs + INTERVAL_MS) % INTERVAL_MS)
  }

  #drop(key: string, probed: Probed): void {
    this.#probed.delete(key)
    this.#spread.release(probed.atMs)
    probed.timer?.cancel()
    this.#endTurn(probed)
  }

  #phaseMs(): number {
    return (this.#options.clock.monotonicMs() - this.#startMs) % INTERVAL_MS
  }

  #arm(probed: Probed, delayMs: number): void {
    probed.timer = this.#options.clock.after(delayMs, () => this.#due(probed))
  }

  #due(probed: Probed): void {
    // Re-arm for the check's own phase in the interval, regardless of how late or early this timer fired.
    const untilMs = (probed.atMs - this.#phaseMs() + INTERVAL_MS) % INTERVAL_MS
    this.#arm(probed, untilMs < INTERVAL_MS / 2 ? untilMs + INTERVAL_MS : untilMs)
    if (probed.turn && !this.#hangs(probed.turn)) return
    if (probed.turn) this.#finish(probed, { ok: false, reason: `the probe said nothing for ${HANGS_MS} ms` })
    // `onChange` may have removed the health check.
    if (this.#probed.get(keyOf(probed.gate)) === probed) {
      probed.turn = { begun: null }
      this.#waiting.add(probed)
    }
    this.#fillPlaces()
  }

  #hangs({ begun }: Turn): boolean {
    return begun !== null && this.#options.clock.monotonicMs() - begun.sinceMs >= HANGS_MS
  }

  /** Starts waiting probes in first-in, first-out order, as far as their tenants have free slots. */
  #fillPlaces(): void {
    for (const probed of this.#waiting) {
      const asker = probed.gate.askers.find((each) => this.#takenBy(each) < MOST_AT_ONCE)
      if (asker === undefined) continue
      this.#waiting.delete(probed)
      if (!probed.turn) continue
      probed.turn.begun = { sinceMs: this.#options.clock.monotonicMs(), asker }
      this.#taken.set(asker, this.#takenBy(asker) + 1)
      supervise('a health probe', this.#probe(probed, probed.turn))
    }
  }

  #takenBy(asker: string): number {
    return this.#taken.get(asker) ?? 0
  }

  async #probe(probed: Probed, turn: Turn): Promise<void> {
    const result = await this.#options.probe(probed.gate)
    if (probed.turn !== turn) return
    this.#finish(probed, result)
    this.#fillPlaces()
  }

  #finish(probed: Probed, result: ProbeResult): void {
    this.#endTurn(probed)
    const [session, why] = step(probed.session, result)
    probed.session = session
    if (why !== null) this.#options.onChange(probed.gate, session.state, why)
  }

  #endTurn(probed: Probed): void {
    const asker = probed.turn?.begun?.asker
    if (asker !== undefined) {
      const taken = this.#takenBy(asker) - 1
      if (taken > 0) this.#taken.set(asker, taken)
      else this.#taken.delete(asker)
    }
    probed.turn = null
    this.#waiting.delete(probed)
  }
}

function keyOf({ port, path }: ProbeTarget): string {
  return `${port}${path}`
}

/** Assigns periodic events evenly to phases within their interval, so that they do not all fire at once. */
export class Spread {
  readonly #stepMs: number
  /** Number of events assigned to each phase. */
  readonly #taken: number[]

  constructor({ intervalMs, moments }: Readonly<{ intervalMs: number; moments: number }>) {
    this.#stepMs = intervalMs / moments
    this.#taken = Array.from({ length: moments }, () => 0)
  }

  /**
   * Allocates the first least-used phase at or after `phaseMs`, and returns its offset within the interval in
   * milliseconds.
   */
  take(phaseMs: number): number {
    const count = this.#taken.length
    const fewest = Math.min(...this.#taken)
    let moment = Math.ceil(phaseMs / this.#stepMs) % count
    while (this.#taken[moment] !== fewest) moment = (moment + 1) % count
    this.#taken[moment] = fewest + 1
    return moment * this.#stepMs
  }

  /** Releases a phase that was allocated earlier. */
  release(atMs: number): void {
    const moment = Math.round(atMs / this.#stepMs)
    this.#taken[moment] = (this.#taken[moment] ?? 0) - 1
  }
}
