// SPDX-License-Identifier: Apache-2.0
/**
 * Indexes the nodes on which each Service's plan depends (plan/grounds.ts), so that a membership change replans only
 * the affected Services.
 */
import { isDeepStrictEqual } from 'node:util'
import { ALL_NODES, hasGrounds } from '../../plan/grounds.ts'
import type { Ground, GroundTest, Site, World } from '../../plan/world.ts'

/**
 * Maximum number of node predicates per Service. Queries can repeat between two plans and add more; above the limit,
 * the Service depends on all nodes.
 */
const MOST_TESTS = 16
/**
 * Maximum number of changed nodes to evaluate. Above it, replanning all Services is cheaper than running the
 * predicates.
 */
const MOST_CHANGED = 64
const NONE: readonly never[] = []

/** Maps each Service to the nodes on which its plan depends. */
export class Footing {
  readonly #node: string
  /** Dependencies by Service key, as node names and as node predicates. Few Services have predicates. */
  readonly #names = new Map<string, readonly string[]>()
  readonly #tests = new Map<string, readonly GroundTest[]>()

  constructor(node: string) {
    this.#node = node
  }

  /**
   * Creates the plan context for a query about the Service `key`. The dependencies that the query records are kept
   * until `forget` is called.
   */
  siteOf(key: string, world: World): Site {
    const node = this.#node
    return hasGrounds(world) ? { world, node, restsOn: (...grounds) => this.#keep(key, grounds) } : { world, node }
  }

  /** Drops the dependencies of a Service. Call it before the Service is replanned and when it is deleted. */
  forget(key: string): void {
    this.#names.delete(key)
    this.#tests.delete(key)
  }

  /**
   * Returns the Services whose plans may differ between two cluster states that differ only in the `changed` nodes.
   * Returns null if all Services must be replanned.
   */
  touched(changed: ReadonlySet<string>, before: World, now: World): readonly string[] | null {
    // The member view does not know that the local Node is being removed. Like a drained node, it must react when BGP
    // sessions on other nodes change.
    const isLeaving = Boolean(now.model.nodes.get(this.#node)?.leaving)
    if (isLeaving && !isDeepStrictEqual(before.unheard, now.unheard)) return null
    if (changed.size === 0) return []
    if (!hasGrounds(before) || !hasGrounds(now) || changed.has(this.#node) || changed.size > MOST_CHANGED) return null
    const keys: string[] = []
    for (const node of changed) {
      // forEach does not allocate a pair per entry, which makes it five times faster without V8's optimizing compilers.
      this.#names.forEach((names, key) => void (names.includes(node) && keys.push(key)))
      for (const [key, tests] of this.#tests) if (tests.some((test) => test(node, now))) keys.push(key)
    }
    return keys
  }

  #keep(key: string, grounds: readonly Ground[]): void {
    for (const ground of grounds) {
      if (typeof ground === 'string') this.#names.set(key, including(this.#names.get(key) ?? NONE, ground))
      else {
        const tests = including(this.#tests.get(key) ?? NONE, ground)
        this.#tests.set(key, tests.length > MOST_TESTS ? [ALL_NODES] : tests)
      }
    }
  }
}

/**
 * Returns the list with `item` appended unless it is already present. `concat` allocates no spare capacity, which
 * matters with one list per Service.
 */
function including<Item>(items: readonly Item[], item: Item): readonly Item[] {
  return items.includes(item) ? items : items.concat([item])
}
