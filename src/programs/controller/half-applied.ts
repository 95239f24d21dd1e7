// SPDX-License-Identifier: Apache-2.0
/**
 * Services whose new pool may be about to come. A tool that splits or renames a pool applies one object after the other,
 * in an order of its own: it may narrow the old pool, or change the annotation of a Service, before it creates the new
 * pool. So these Services keep their addresses for a moment. A pool that is deleted takes its addresses with it at once.
 */
import { ALLOCATED_FROM_POOL } from '../../ipam/converge.ts'
import type { Ledger } from '../../ipam/ledger.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { parseIp } from '../../lib/ip.ts'
import { annotation } from '../../model/annotations.ts'
import type { Service } from '../../model/service.ts'

const APPLYING_MS = 3000

export type HalfAppliedOptions = Readonly<{
  ledger: Ledger
  clock: Clock
  /** Lets this Service be decided on again. */
  release(key: string): void
}>

export class HalfApplied {
  readonly #options: HalfAppliedOptions
  /** By the key of a Service; null: its time is over. */
  readonly #timers = new Map<string, Timer | null>()

  constructor(options: HalfAppliedOptions) {
    this.#options = options
  }

  /** Whether this Service keeps its addresses for now. */
  has(service: Service): boolean {
    const { ledger, clock, release } = this.#options
    const { key } = service
    const timer = this.#timers.get(key)
    if (timer === null || !missesPool(service, ledger)) {
      this.forget(key)
      return false
    }
    const end = () => {
      this.#timers.set(key, null)
      release(key)
    }
    this.#timers.set(key, timer ?? clock.after(APPLYING_MS, end))
    return true
  }

  forget(key: string): void {
    this.#timers.get(key)?.cancel()
    this.#timers.delete(key)
  }

  close(): void {
    for (const key of this.#timers.keys()) this.forget(key)
  }
}

/** Whether the pool of the Service no longer has its addresses, or the Service names a pool that does not exist. */
function missesPool(service: Service, ledger: Ledger): boolean {
  const ips = service.ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
  if (service.type !== 'LoadBalancer' || ips.length === 0) return false
  if (ips.some((ip) => !ledger.poolAt(ip)))
    return ledger.pool(service.annotations[ALLOCATED_FROM_POOL] ?? '') !== undefined
  const named = annotation(service, 'address-pool') ?? ''
  return named !== '' && !ledger.pool(named)
}
