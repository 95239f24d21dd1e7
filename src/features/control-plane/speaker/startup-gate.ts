// SPDX-License-Identifier: Apache-2.0
/** Keeps the speaker's reconciler from announcing the VIP until the node can forward. */

import { Listeners } from '../../../lib/listeners.ts'
import type { PlanHooks } from '../../../speaker/plan-hooks.ts'

export class StartupGate {
  #isOpen = false
  readonly #replanListeners = new Listeners()
  readonly #opened = Promise.withResolvers<void>()

  readonly hooks: PlanHooks = {
    isOpen: () => this.#isOpen,
    waitUntilOpen: () => this.#opened.promise,
    onServicePlanned() {},
    onServiceDeleted() {},
    onAllPlanned() {},
    onReplanNeeded: (listener) => this.#replanListeners.add(listener),
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  open(): void {
    this.#isOpen = true
    this.#replanListeners.emit()
    this.#opened.resolve()
  }
}
