// SPDX-License-Identifier: Apache-2.0
/**
 * Shares queues and budgets between tenants, so that one namespace or remote cluster cannot starve another.
 * docs/dev/threats.md lists the resources that use this file, and their limits.
 */

/**
 * Returns the tenant that a work queue key belongs to, for fair queuing. It is everything before the key's last slash:
 * `shop` for `shop/web`, and `Service/shop` for `Service/shop/web`. Each MetalLB kind in the MetalLB namespace is
 * therefore a separate tenant. Keys without a slash share the tenant ''.
 */
export function getTenantOfKey(key: string): string {
  return key.slice(0, Math.max(0, key.lastIndexOf('/')))
}

/**
 * A queue without duplicates. It serves its tenants round-robin, and the items of one tenant first in, first out. The
 * first item of a tenant waits for at most one item of each other tenant, however many items the others have queued.
 */
export class FairQueue<Item> {
  /** Queued items by tenant, in the order in which the tenants are served. No set is empty. */
  readonly #tenants = new Map<string, Set<Item>>()

  get isEmpty(): boolean {
    return this.#tenants.size === 0
  }

  /** Returns the number of queued items of the tenant. */
  count(tenant: string): number {
    return this.#tenants.get(tenant)?.size ?? 0
  }

  has(tenant: string, item: Item): boolean {
    return this.#tenants.get(tenant)?.has(item) === true
  }

  /** Enqueues an item. An item that is already queued keeps its position. */
  add(tenant: string, item: Item): void {
    const items = this.#tenants.get(tenant) ?? new Set<Item>()
    items.add(item)
    this.#tenants.set(tenant, items)
  }

  /** Removes an item and reports whether it was queued. */
  delete(tenant: string, item: Item): boolean {
    const items = this.#tenants.get(tenant)
    const wasQueued = items?.delete(item) ?? false
    if (items?.size === 0) this.#tenants.delete(tenant)
    return wasQueued
  }

  /** Dequeues the next item of the first tenant that `mayRun` accepts. Returns undefined if there is none. */
  take(mayRun?: (tenant: string) => boolean): Item | undefined {
    for (const [tenant, items] of this.#tenants) {
      if (mayRun?.(tenant) === false) continue

      const [item] = items
      if (item !== undefined) items.delete(item)

      // Reinserting the tenant moves it to the end of the round-robin order.
      this.#tenants.delete(tenant)
      if (items.size > 0) this.#tenants.set(tenant, items)
      return item
    }
    return undefined
  }
}

/** Orders items round-robin by tenant, so that any prefix of the result contains a fair share for each tenant. */
export function interleaveByTenant<Item>(items: Iterable<Item>, getKey: (item: Item) => string): Item[] {
  const queue = new FairQueue<Item>()
  for (const item of items) queue.add(getTenantOfKey(getKey(item)), item)

  const ordered: Item[] = []
  for (let item = queue.take(); item !== undefined; item = queue.take()) ordered.push(item)
  return ordered
}

/** Tracks how much of a resource each tenant uses, against one limit that applies to each tenant. */
export class TenantQuota {
  readonly #limit: number
  readonly #used = new Map<string, number>()

  constructor(limit: number) {
    this.#limit = limit
  }

  /** Reports whether the tenant stays within its limit if it uses `amount` more. */
  allows(tenant: string, amount = 1): boolean {
    return (this.#used.get(tenant) ?? 0) + amount <= this.#limit
  }

  /** Records usage, also beyond the limit. A negative `amount` releases it. */
  charge(tenant: string, amount = 1): void {
    const used = (this.#used.get(tenant) ?? 0) + amount
    if (used > 0) this.#used.set(tenant, used)
    else this.#used.delete(tenant)
  }

  /** Releases the usage of all tenants. */
  reset(): void {
    this.#used.clear()
  }
}
