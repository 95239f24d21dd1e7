// SPDX-License-Identifier: Apache-2.0
/**
 * Members whose answer to a probe came through another member. One lost packet is enough for that, so each of them gets
 * more pings before its direct path counts as closed. These pings are no probes: they accuse nobody and delay no probe.
 */

/** `by`: the member that passed the answer on. All pings have the same `sequence`, so a late answer counts. */
export type Doubt = Readonly<{ name: string; by: string; sequence: number; pingsLeft: number }>

/** If a fifth of the packets is lost, all of these pings fail once in 27,000 times. */
const PINGS = 10

export class Doubts {
  /** By name. A probe adds one at most, and each ends within seconds. */
  readonly #doubts = new Map<string, Doubt>()

  get size(): number {
    return this.#doubts.size
  }

  /** Does nothing if the member gets pings already. */
  begin(doubt: Omit<Doubt, 'pingsLeft'>): void {
    if (!this.#doubts.has(doubt.name)) this.#doubts.set(doubt.name, { ...doubt, pingsLeft: PINGS })
  }

  /** The doubts for one round of pings. Each is returned a last time with no pings left, and then waits for its end. */
  take(): Doubt[] {
    const due = [...this.#doubts.values()].filter(({ pingsLeft }) => pingsLeft >= 0)
    for (const doubt of due) this.#doubts.set(doubt.name, { ...doubt, pingsLeft: doubt.pingsLeft - 1 })
    return due
  }

  /** Ends the doubt with this sequence number, and returns the name of its member; undefined: there is none. */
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
