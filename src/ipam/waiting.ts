// SPDX-License-Identifier: Apache-2.0
/**
 * Records which refused Services wait for room in which pools, so that freed room wakes only those that it can serve.
 *
 * Services that ask for the same thing on the same terms form one queue, in the order in which all Services are
 * converged. One piece of freed room serves at most two of a queue (an address of each family), so only that many are
 * woken: if the first in a queue cannot have the room, the others cannot either.
 */
import { formatIp } from '../lib/ip.ts'
import { compareTexts } from '../lib/order.ts'
import type { Service } from '../model/service.ts'
import type { Ledger } from './ledger.ts'
import { isOpen, requestOf } from './request.ts'
import { firstIndex } from './sorted-tree.ts'

/** How many Services of a queue one piece of freed room can serve. */
const SERVED = 2

type Waiter = Readonly<{ key: string; createdMs: number }>
type Place = Readonly<{ waiter: Waiter; queue: string; pools: readonly string[] }>

export class Waiting {
  readonly #places = new Map<string, Place>()
  /** Pool → what is asked for → the waiting Services, in order. */
  readonly #queues = new Map<string, Map<string, Waiter[]>>()
  /** Pool → how often room was freed in it since the last `wake`. */
  readonly #freed = new Map<string, number>()

  /**
   * Replaces the pools that this Service waits for. With an empty list it no longer waits. `isSpecial`: it has a
   * reservation or a shared last address, and so a queue of its own.
   */
  set(service: Service, pools: readonly string[], isSpecial = false): void {
    this.remove(service.key)
    if (pools.length === 0) return
    const waiter = { key: service.key, createdMs: service.createdMs }
    const queue = isSpecial ? service.key : queueOf(service, pools)
    this.#places.set(service.key, { waiter, queue, pools })
    for (const pool of pools) {
      const queues = this.#queues.get(pool) ?? new Map<string, Waiter[]>()
      this.#queues.set(pool, queues)
      const waiters = queues.get(queue) ?? []
      queues.set(queue, waiters)
      waiters.splice(rankIn(waiters, waiter), 0, waiter)
    }
  }

  /** The Service is gone, or no longer waits. */
  remove(key: string): void {
    const place = this.#places.get(key)
    if (!place) return
    this.#places.delete(key)
    for (const pool of place.pools) {
      const waiters = this.#queues.get(pool)?.get(place.queue)
      waiters?.splice(rankIn(waiters, place.waiter), 1)
      if (waiters?.length === 0) this.#queues.get(pool)?.delete(place.queue)
    }
  }

  /** Room was freed once in each of these pools, as reported by `Ledger`. */
  free(pools: ReturnType<Ledger['release']>): void {
    for (const pool of pools) this.#freed.set(pool, (this.#freed.get(pool) ?? 0) + 1)
  }

  /** The Services that may use the room freed since the last call. */
  wake(): readonly string[] {
    // A queue that waits for several pools is listed at each of them, and can use room in any of them.
    const freed = new Map<string, { times: number; waiters: readonly Waiter[] }>()
    for (const [pool, times] of this.#freed) {
      for (const [queue, waiters] of this.#queues.get(pool) ?? []) {
        freed.set(queue, { times: times + (freed.get(queue)?.times ?? 0), waiters })
      }
    }
    this.#freed.clear()
    return [...freed.values()].flatMap(({ times, waiters }) => waiters.slice(0, times * SERVED).map(({ key }) => key))
  }
}

/** Services with equal results get or miss the same addresses in any ledger. */
function queueOf(service: Service, pools: readonly string[]): string {
  const { wanted, stack, pool, terms } = requestOf(service)
  return JSON.stringify([
    pools,
    pool,
    stack,
    service.ipFamilyPolicy,
    service.ipFamilies[0] ?? '',
    wanted.ok ? wanted.ips.map(formatIp) : [],
    service.externalIps,
    isOpen(wanted) && service.externalIps.length === 0 ? '' : service.namespace,
    service.ingress.map(({ ip }) => ip),
    terms.key,
    terms.key === '' ? [] : terms.ports,
  ])
}

/** The position of the waiter: older Services come first, then by key. */
function rankIn(waiters: readonly Waiter[], { key, createdMs }: Waiter): number {
  return firstIndex(waiters.length, (index) => {
    const other = waiters[index]
    return !other || (other.createdMs - createdMs || compareTexts(other.key, key)) >= 0
  })
}
