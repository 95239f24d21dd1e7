// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks members whose last probe was acked only through an indirect ping. A single lost packet can cause that, so each
 * such member is pinged directly several more times before its direct path is considered broken. These pings are not
 * SWIM probes: they raise no suspicion and delay no probe.
 */

/**
 * A running check of the direct UDP path to a member. `by` is the member that relayed the ack. All pings of a check
 * share one `sequence`, so a late ack is still accepted.
 */
export type Doubt = Readonly<{ name: string; by: string; sequence: number; pingsLeft: number }>

/** Number of direct pings per check. At 20 % packet loss, all of them fail in one of 27,000 checks. */
const PINGS = 10

export class Doubts {
  /** Running checks by member name. Each probe adds at most one, and each ends within seconds. */
  readonly #doubts = new Map<string, Doubt>()

  get size(): number {
    return this.#doubts.size
  }

  /** Starts a direct path check, unless one is already running for the member. */
  begin(doubt: Omit<Doubt, 'pingsLeft'>): void {
    if (!this.#doubts.has(doubt.name)) this.#doubts.set(doubt.name, { ...doubt, pingsLeft: PINGS })
  }

  /**
   * Returns the checks for the next round of pings. Each check is returned one last time with no pings left, and then
   * remains until it is removed.
   */
  take(): Doubt[] {
    const due = [...this.#doubts.values()].filter(({ pingsLeft }) => pingsLeft >= 0)
    for (const doubt of due) this.#doubts.set(doubt.name, { ...doubt, pingsLeft: doubt.pingsLeft - 1 })
    return due
  }

  /** Ends the check with the given sequence number. Returns the member's name, or undefined if no check matches. */
  ack(sequence: number): string | undefined {
    const name = this.#doubts.values().find((doubt) => doubt.sequence === sequence)?.name
    if (name !== undefined) this.end(name)
    return name
  }

  end(name: string): void {
    this.#doubts.delete(name)
  }

  clear(): void {
    this.#doubts.clear()
  }
}
