// SPDX-License-Identifier: Apache-2.0
/** Keeps what the answers about each Service rest on (plan/grounds.ts), and finds the Services that a change of the ring touches. */
import { isDeepStrictEqual } from 'node:util'
import { ALL_NODES, hasGrounds } from '../../plan/grounds.ts'
import type { Ground, GroundTest, Site, World } from '../../plan/world.ts'

/** A question may be asked again and again between two plans. Beyond this number of tests, any node touches the Service. */
const MOST_TESTS = 16
/** If more nodes change at once, planning all Services costs less than the tests. */
const MOST_CHANGED = 64
const NONE: readonly never[] = []

export class Footing {
  readonly #node: string
  /** Both by the key of a Service. Few Services have tests. */
  readonly #names = new Map<string, readonly string[]>()
  readonly #tests = new Map<string, readonly GroundTest[]>()

  constructor(node: string) {
    this.#node = node
  }

  /** The site for a question about the Service `key`. The grounds of the answer are kept until `forget`. */
  siteOf(key: string, world: World): Site {
    const node = this.#node
    return hasGrounds(world) ? { world, node, restsOn: (...grounds) => this.#keep(key, grounds) } : { world, node }
  }

  /** Call this before the Service is planned again, and when it is gone. */
  forget(key: string): void {
    this.#names.delete(key)
    this.#tests.delete(key)
  }

  /** The Services whose answers may differ between two worlds that differ in the nodes `changed`; null: all Services. */
  touched(changed: ReadonlySet<string>, before: World, now: World): readonly string[] | null {
    // The ring does not know that our Node is leaving, and so needs to hear of sessions as a drained node does.
    const isLeaving = Boolean(now.model.nodes.get(this.#node)?.leaving)
    if (isLeaving && !isDeepStrictEqual(before.unheard, now.unheard)) return null
    if (changed.size === 0) return []
    if (!hasGrounds(before) || !hasGrounds(now) || changed.has(this.#node) || changed.size > MOST_CHANGED) return null
    const keys: string[] = []
    for (const node of changed) {
      // forEach makes no pair for each entry, which is five times faster without V8's optimising compilers.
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

/** `concat` leaves no spare room in the list, of which there is one for each Service. */
function including<Item>(items: readonly Item[], item: Item): readonly Item[] {
  return items.includes(item) ? items : items.concat([item])
}
