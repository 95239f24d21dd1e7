// SPDX-License-Identifier: Apache-2.0

/**
 * Visits each item of a collection once per interval, spread evenly over time, so that ten thousand items cause no
 * burst.
 */
export class RoundRobinPacer<T> {
  readonly #all: Iterable<T> & Readonly<{ size: number }>
  readonly #intervalMs: number
  #rest: Iterator<T>
  /** Accumulated credit; see `takeDue`. */
  #creditMs = 0

  /** Creates a pacer for a live collection, which may change between calls. */
  constructor(all: Iterable<T> & Readonly<{ size: number }>, intervalMs: number) {
    this.#all = all
    this.#intervalMs = intervalMs
    this.#rest = all[Symbol.iterator]()
  }

  /**
   * Returns the items that became due during `passedMs`. After a long pause, at most a tenth of the items is returned.
   *
   * Every item earns the elapsed time as credit for a common balance, and returning one item costs one interval. For
   * example, 100 items earn 25 s in 250 ms. With an interval of 10 s, two items are due and 5 s carry over.
   */
  takeDue(passedMs: number): T[] {
    const cappedMs = Math.min(passedMs, this.#intervalMs / 10)
    this.#creditMs += this.#all.size * cappedMs

    const due: T[] = []
    while (this.#creditMs >= this.#intervalMs && this.#all.size > 0) {
      due.push(...this.#next())
      this.#creditMs -= this.#intervalMs
    }
    return due
  }

  /** Returns the next item in a list of one, starting over after the last item. The list is empty if there is none. */
  #next(): T[] {
    const next = this.#rest.next()
    if (next.done !== true) return [next.value]

    this.#rest = this.#all[Symbol.iterator]()
    const first = this.#rest.next()
    return first.done === true ? [] : [first.value]
  }
}
