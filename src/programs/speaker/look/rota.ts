// SPDX-License-Identifier: Apache-2.0
/** The order in which addresses are asked for: new and moved ones first, then wrong and healthy ones by turns. */

/** Time between two questions for an address, unless the rate makes it longer. */
const AGAIN_MS = { fresh: 0, wrong: 10_000, healthy: 30_000 } as const

type Lane = keyof typeof AGAIN_MS

export class Rota {
  /** By address: when it is due. All in a lane wait equally long, so its first is due first. */
  readonly #lanes: Readonly<Record<Lane, Map<string, number>>> = {
    fresh: new Map(),
    wrong: new Map(),
    healthy: new Map(),
  }
  #wasWrong = false

  /** Puts an address at the end of a lane. */
  add(ip: string, lane: Lane, nowMs: number): void {
    this.delete(ip)
    this.#lanes[lane].set(ip, nowMs + AGAIN_MS[lane])
  }

  delete(ip: string): void {
    for (const lane of Object.values(this.#lanes)) lane.delete(ip)
  }

  /** Removes and returns the next address that is due; null if there is none. Without `withHealthy`, those have to wait. */
  take(nowMs: number, withHealthy: boolean): string | null {
    const order = this.#wasWrong ? (['fresh', 'healthy', 'wrong'] as const) : (['fresh', 'wrong', 'healthy'] as const)
    for (const lane of order) {
      const [first] = this.#lanes[lane].keys()
      if (first === undefined || this.#dueIn(lane) > nowMs || (lane === 'healthy' && !withHealthy)) continue
      this.#lanes[lane].delete(first)
      this.#wasWrong = lane === 'wrong'
      return first
    }
    return null
  }

  /** When the next address is due; infinite if none waits. */
  get dueMs(): number {
    return Math.min(this.#dueIn('fresh'), this.#dueIn('wrong'), this.#dueIn('healthy'))
  }

  #dueIn(lane: Lane): number {
    const [dueMs = Number.POSITIVE_INFINITY] = this.#lanes[lane].values()
    return dueMs
  }
}
