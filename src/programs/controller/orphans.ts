// SPDX-License-Identifier: Apache-2.0
/**
 * Grace period for Services whose address is in no pool when a leadership term begins. This controller did not observe
 * why the pool disappeared: it may have been deleted while no controller was running, or together with its CRD and be
 * about to be recreated. Such Services keep their addresses until pools exist and have been stable for a while.
 */
import type { Ledger } from '../../ipam/ledger.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { parseIp } from '../../lib/ip.ts'
import type { Log } from '../../lib/log.ts'
import { supervise } from '../../lib/supervise.ts'
import type { Service } from '../../model/service.ts'
import type { Installation } from '../daemon/installation.ts'

/** Time for which the pools must be unchanged. Pools that are applied or restored together arrive one at a time. */
const COMPLETE_MS = 10_000
const POOL = 'IPAddressPool'

export type OrphansOptions = Readonly<{
  ledger: Ledger
  installation: Pick<Installation, 'look'>
  clock: Clock
  log: Log
  /** Schedules the Services for a normal reconcile. */
  release(keys: Iterable<string>): void
}>

/** Defers the release of addresses whose pool was already missing when this controller became the leader. */
export class Orphans {
  readonly #options: OrphansOptions
  readonly #keys = new Set<string>()
  /** Whether the first reconcile pass over all Services is still in progress. */
  #isFirst = true
  #timer: Timer | null = null
  /** Incremented on every pool change, so that the response to an earlier request is ignored. */
  #changes = 0

  constructor(options: OrphansOptions) {
    this.#options = options
  }

  /** Returns whether the Service keeps its addresses for now although no pool contains them. */
  has({ key, type, ingress }: Service): boolean {
    if (!this.#isFirst && !this.#keys.has(key)) return false
    const ips = ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
    const isOne = type === 'LoadBalancer' && ips.some((ip) => !this.#options.ledger.poolAt(ip))
    if (isOne) this.#keys.add(key)
    else this.#keys.delete(key)
    return isOne
  }

  /** Marks the end of a reconcile pass over all Services. No Service enters the grace period after the first pass. */
  complete(): void {
    if (this.#isFirst && this.#keys.size > 0) {
      const message = 'Services hold addresses of no pool, and keep them until pools have stood for 10 s'
      this.#options.log.warn(`${this.#keys.size} ${message}`)
    }
    this.#isFirst = false
  }

  /** Restarts the grace period after a change of the pools. */
  configured(): void {
    this.close()
    const { ledger, clock } = this.#options
    if (ledger.pools.length === 0) return
    this.#timer = clock.after(COMPLETE_MS, () => supervise('looking at addresses of no pool', this.#decide()))
  }

  close(): void {
    this.#changes++
    this.#timer?.cancel()
  }

  async #decide(): Promise<void> {
    if (this.#keys.size === 0) return
    const asked = this.#changes
    const judge = await this.#options.installation.look([POOL])
    if (asked !== this.#changes) return
    if (judge(POOL, '') !== null) return this.configured()
    const keys = [...this.#keys]
    this.#keys.clear()
    this.#options.release(keys)
  }
}
