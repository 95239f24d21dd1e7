// SPDX-License-Identifier: Apache-2.0
/** The order in which addresses are asked for: new and moved ones first, then wrong and healthy ones by turns. */
import { FairQueue } from '../../../lib/fair-share.ts'

/** Time between two questions for an address, unless the rate makes it longer. */
const AGAIN_MS = { wrong: 10_000, healthy: 30_000 } as const
/** After this many new addresses in a row another one gets a turn, so that a tenant's churn cannot end the periodic checks. */
export const MAX_FRESH_IN_A_ROW = 9

type Lane = keyof typeof AGAIN_MS

export class Rota {
  /** By address: when it is due. All in a lane wait equally long, so its first is due first. */
  readonly #lanes = { wrong: new Map<string, number>(), healthy: new Map<string, number>() }
  /** New and moved addresses are due at once, and their namespaces are served round-robin. */
  readonly #fresh = new FairQueue<string>()
  /** By address in `#fresh`. */
  readonly #namespaces = new Map<string, string>()
  #freshInARow = 0
  #wasWrong = false

  /** Puts a new or moved address at the end of those of its namespace. */
  addFresh(ip: string, namespace: string): void {
    this.delete(ip)
    this.#namespaces.set(ip, namespace)
    this.#fresh.add(namespace, ip)
  }

  /** Puts an address at the end of a lane. */
  add(ip: string, lane: Lane, nowMs: number): void {
    this.delete(ip)
    this.#lanes[lane].set(ip, nowMs + AGAIN_MS[lane])
  }

  delete(ip: string): void {
    for (const lane of Object.values(this.#lanes)) lane.delete(ip)
    this.#fresh.delete(this.#namespaces.get(ip) ?? '', ip)
    this.#namespaces.delete(ip)
  }

  /** Removes and returns the next address that is due; null if there is none. Without `withHealthy`, those have to wait. */
  take(nowMs: number, withHealthy: boolean): string | null {
    const mayRepeat = this.#fresh.isEmpty || this.#freshInARow >= MAX_FRESH_IN_A_ROW
    const repeated = mayRepeat ? this.#takeDue(nowMs, withHealthy) : null
    const ip = repeated ?? this.#fresh.take() ?? null
    this.#freshInARow = ip === repeated ? 0 : this.#freshInARow + 1
    if (ip !== null) this.#namespaces.delete(ip)
    return ip
  }

  #takeDue(nowMs: number, withHealthy: boolean): string | null {
    for (const lane of this.#wasWrong ? (['healthy', 'wrong'] as const) : (['wrong', 'healthy'] as const)) {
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
    return this.#fresh.isEmpty ? Math.min(this.#dueIn('wrong'), this.#dueIn('healthy')) : 0
  }

  #dueIn(lane: Lane): number {
    const [dueMs = Number.POSITIVE_INFINITY] = this.#lanes[lane].values()
    return dueMs
  }
}
