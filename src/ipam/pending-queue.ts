// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks which pending Services wait for capacity in which pools, so that freed capacity wakes only the Services that
 * can use it.
 *
 * Services with identical requests and sharing parameters form one queue, in the order in which all Services are
 * converged. Each release of capacity wakes only the first two Services of a queue, because a release frees at most one
 * address of each family. If the first Service in a queue cannot use the capacity, the other Services in that queue
 * cannot use it either.
 */

import { compareStrings } from '../lib/compare.ts'
import { findIndexByBinarySearch } from '../lib/sorted-map.ts'
import type { Service } from '../model/service/service.ts'
import { formatIp } from '../net/ip.ts'
import { isAutomaticRequest, parseAllocationRequest } from './allocation-request.ts'
import type { AllocationTable } from './allocation-table.ts'
import { isSharing } from './ip-sharing.ts'

/** Maximum number of Services in a queue that one release of capacity can serve. */
const WAKEUPS_PER_RELEASE = 2

type Waiter = Readonly<{ key: string; createdMs: number }>
type QueueEntry = Readonly<{ waiter: Waiter; queue: string; pools: readonly string[] }>

/**
 * Queues each Service whose allocation failed under the pools that the Service waits for. Wakes the Service when
 * capacity is freed in one of those pools.
 */
export class PendingServiceQueue {
  readonly #entries = new Map<string, QueueEntry>()
  /** Pending Services in order, by pool and then by queue key. */
  readonly #queues = new Map<string, Map<string, Waiter[]>>()
  /** Number of times that capacity was freed in each pool since the last `wake`. */
  readonly #freed = new Map<string, number>()

  /**
   * Replaces the pools that a Service waits for; an empty list dequeues it. Set `needsDedicatedQueue` if the Service
   * has a reservation or a shared previous address. It may then get an address that Services with the same request
   * cannot, so it waits in a queue of its own.
   */
  set(service: Service, pools: readonly string[], needsDedicatedQueue = false): void {
    this.remove(service.key)
    if (pools.length === 0) return

    const waiter = { key: service.key, createdMs: service.createdMs }
    const queue = needsDedicatedQueue ? service.key : getQueueKey(service, pools)
    this.#entries.set(service.key, { waiter, queue, pools })

    for (const pool of pools) {
      const queues = this.#queues.getOrInsertComputed(pool, () => new Map<string, Waiter[]>())
      const waiters = queues.getOrInsert(queue, [])
      waiters.splice(findQueueIndex(waiters, waiter), 0, waiter)
    }
  }

  /** Removes a Service that was deleted or is no longer pending from its queues. */
  remove(key: string): void {
    const entry = this.#entries.get(key)
    if (!entry) return

    this.#entries.delete(key)
    for (const pool of entry.pools) {
      const waiters = this.#queues.get(pool)?.get(entry.queue)
      waiters?.splice(findQueueIndex(waiters, entry.waiter), 1)
      if (waiters?.length === 0) this.#queues.get(pool)?.delete(entry.queue)
    }
  }

  /** Records one release of capacity in each of these pools, as reported by `AllocationTable`. */
  onFreed(pools: ReturnType<AllocationTable['release']>): void {
    for (const pool of pools) this.#freed.set(pool, (this.#freed.get(pool) ?? 0) + 1)
  }

  /** Returns the keys of the Services that may be able to use the capacity freed since the last call. */
  wake(): readonly string[] {
    // A queue that waits for several pools is listed under each of them, so add up the releases in all of its pools.
    const byQueue = new Map<string, { releases: number; waiters: readonly Waiter[] }>()
    for (const [pool, releasesInPool] of this.#freed) {
      for (const [queue, waiters] of this.#queues.get(pool) ?? []) {
        const releasesInOtherPools = byQueue.get(queue)?.releases ?? 0
        byQueue.set(queue, { releases: releasesInPool + releasesInOtherPools, waiters })
      }
    }
    this.#freed.clear()

    // Wake only as many Services at the head of each queue as the releases can serve.
    const woken = [...byQueue.values()].flatMap(({ releases, waiters }) =>
      waiters.slice(0, releases * WAKEUPS_PER_RELEASE),
    )
    return woken.map(({ key }) => key)
  }
}

/**
 * Returns the queue key of a Service. Services with equal keys succeed or fail on the same addresses in any allocation
 * table.
 */
function getQueueKey(service: Service, pools: readonly string[]): string {
  const { requested, familySet, pool, sharing } = parseAllocationRequest(service)

  // A property is blanked where it cannot affect the allocation, so that more Services share a queue. The namespace
  // matters only for a requested address, which may be reserved or retained for one namespace.
  const requestsNoAddress = isAutomaticRequest(requested) && service.externalIps.length === 0
  const relevantNamespace = requestsNoAddress ? '' : service.namespace
  const relevantPorts = isSharing(sharing) ? sharing.ports : []
  // The sharing rules of Cilium and kube-vip (--compatibility) depend on all sharing parameters.
  const compatibilitySharing = service.compatibility && isSharing(sharing) ? sharing : null

  return JSON.stringify([
    pools,
    pool,
    familySet,
    service.ipFamilyPolicy,
    service.ipFamilies[0] ?? '',
    requested.ok ? requested.ips.map(formatIp) : [],
    service.externalIps,
    relevantNamespace,
    service.ingress.map(({ ip }) => ip),
    sharing.key,
    sharing.allowsDifferentBackends,
    relevantPorts,
    compatibilitySharing,
  ])
}

/** Returns the index of a waiter in a queue that is sorted by age, oldest first, and then by key. */
function findQueueIndex(waiters: readonly Waiter[], { key, createdMs }: Waiter): number {
  return findIndexByBinarySearch(waiters.length, (index) => {
    const other = waiters[index]
    if (!other) return true

    const order = other.createdMs - createdMs || compareStrings(other.key, key)
    return order >= 0
  })
}
