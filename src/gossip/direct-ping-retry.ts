// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks members whose last probe was acked only through an indirect ping. A single lost packet can cause that, so each
 * such member is pinged directly several more times before its direct path is considered broken. These pings are not
 * SWIM probes: they raise no suspicion and delay no probe.
 */

/**
 * A running check of whether a memberlist member that acked only an indirect ping is reachable directly over UDP. `by`
 * is the member that relayed the ack. All pings of a check share one `sequence`, so a late ack is still accepted.
 */
export type DirectPingRetry = Readonly<{ name: string; by: string; sequence: number; pingsLeft: number }>

/** Number of direct pings per check. At 20 % packet loss, all of them fail in one of 27,000 checks. */
const PINGS_PER_CHECK = 10

export class DirectPingRetryTracker {
  /** Running checks by member name. Each probe adds at most one, and each ends within seconds. */
  readonly #checks = new Map<string, DirectPingRetry>()

  get size(): number {
    return this.#checks.size
  }

  /** Starts a direct path check, unless one is already running for the member. */
  start(check: Omit<DirectPingRetry, 'pingsLeft'>): void {
    if (!this.#checks.has(check.name)) this.#checks.set(check.name, { ...check, pingsLeft: PINGS_PER_CHECK })
  }

  /**
   * Returns the checks for the next round, and counts each down. A check with `pingsLeft` above 0 needs another ping.
   * It is returned once with 0, which tells the caller to conclude it. At -1 it only waits to be removed.
   */
  takeRound(): DirectPingRetry[] {
    const due = [...this.#checks.values()].filter(({ pingsLeft }) => pingsLeft >= 0)
    for (const check of due) this.#checks.set(check.name, { ...check, pingsLeft: check.pingsLeft - 1 })
    return due
  }

  /** Ends the check with the given sequence number. Returns the member's name, or undefined if no check matches. */
  ack(sequence: number): string | undefined {
    const name = this.#checks.values().find((check) => check.sequence === sequence)?.name
    if (name !== undefined) this.remove(name)
    return name
  }

  remove(name: string): void {
    this.#checks.delete(name)
  }

  clear(): void {
    this.#checks.clear()
  }
}
