// SPDX-License-Identifier: Apache-2.0
/** Records when each machine of a history has had which kind of fault. */
import type { Clock } from '../../../src/lib/clock.ts'
import type { Machine } from './faulty-network.ts'

export type FaultKind =
  /** The machine is off, or its speaker is stopping, absent or starting. */
  | 'stopped'
  | 'paused'
  /** Its link to the router has no carrier. */
  | 'unplugged'
  /** Its link to the router has a carrier, but passes nothing. */
  | 'blackholed'
  /** It reaches the router, but not all of its peers. */
  | 'partitioned'
  /** Its link to the peers has no carrier, and it knows that this is no direct cable. The router is on another link. */
  | 'clusterLinkDown'
  /** It is drained, and has no other fault. */
  | 'drained'
  /** Any other fault, such as a failed health check. The speaker stays in contact with its peers. */
  | 'degraded'

/** Returns whether a fault interrupts the contact between a speaker and its peers or its clients. */
export function isOutage(kind: FaultKind | null): boolean {
  return kind !== null && kind !== 'drained' && kind !== 'degraded'
}

/** `endMs` is Infinity while the fault lasts. */
export type FaultPeriod = {
  readonly machine: Machine
  readonly kind: FaultKind
  readonly beginMs: number
  endMs: number
}

export class FaultLog {
  readonly #clock: Clock
  readonly #periods: FaultPeriod[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records the current fault of a machine, or null if it has none. */
  record(machine: Machine, kind: FaultKind | null): void {
    const nowMs = this.#clock.monotonicMs()
    const current = this.listByMachine(machine).find(({ endMs }) => endMs === Infinity)
    if (current?.kind === kind) return

    if (current) current.endMs = nowMs
    if (kind) this.#periods.push({ machine, kind, beginMs: nowMs, endMs: Infinity })
  }

  /** Returns all faults of a machine so far, oldest first. */
  listByMachine(machine: Machine): readonly FaultPeriod[] {
    return this.#periods.filter((period) => period.machine === machine)
  }

  /** Returns the faults of all machines that have been in effect at any time since `sinceMs`. */
  listSince(sinceMs: number): readonly FaultPeriod[] {
    return this.#periods.filter(({ endMs }) => endMs > sinceMs)
  }
}
