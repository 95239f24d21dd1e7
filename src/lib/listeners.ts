// SPDX-License-Identifier: Apache-2.0

/** The listeners for one kind of event. A listener is always added, so a second one cannot silence the first. */
export class Listeners<Args extends readonly unknown[] = []> {
  readonly #listeners: ((...args: Args) => void)[] = []

  get isEmpty(): boolean {
    return this.#listeners.length === 0
  }

  add(listener: (...args: Args) => void): void {
    this.#listeners.push(listener)
  }

  /** Calls the listeners synchronously, in the order in which they were added. */
  emit(...args: Args): void {
    for (const listener of this.#listeners) listener(...args)
  }
}
