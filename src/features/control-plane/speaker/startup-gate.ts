// SPDX-License-Identifier: Apache-2.0
/** Keeps the speaker's reconciler from announcing the VIP until the node can forward. */
import type { PlanHooks } from '../../../speaker/plan-hooks.ts'

export class StartupGate {
  #isOpen = false
  #replan = () => {}
  readonly #opened = Promise.withResolvers<void>()

  readonly hooks: PlanHooks = {
    isOpen: () => this.#isOpen,
    waitUntilOpen: () => this.#opened.promise,
    onServicePlanned() {},
    onServiceDeleted() {},
    onAllPlanned() {},
    onReplanNeeded: (listener) => {
      this.#replan = listener
    },
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  open(): void {
    this.#isOpen = true
    this.#replan()
    this.#opened.resolve()
  }
}
