// SPDX-License-Identifier: Apache-2.0
import type { ObjectSource } from '../../../src/lib/kube-object.ts'

/** A speaker's connection to the API server. While it is down, requests and watch events wait, as they do in TCP. */
export class ApiConnection {
  readonly source: ObjectSource
  #isUp = false
  readonly #waiting: (() => void)[] = []

  /** Creates a connection that is down. */
  constructor(client: ObjectSource) {
    this.source = {
      ...client,
      start: async (listener) => {
        await this.#waitUntilUp()
        await client.start({ ...listener, onEvents: (events) => this.#deliver(() => listener.onEvents(events)) })
      },
      refresh: () => this.#waitUntilUp(),
    }
  }

  setUp(isUp: boolean): void {
    this.#isUp = isUp
    if (!isUp) return

    for (const deliver of this.#waiting.splice(0)) deliver()
  }

  #deliver(deliver: () => void): void {
    if (this.#isUp) deliver()
    else this.#waiting.push(deliver)
  }

  #waitUntilUp(): Promise<void> {
    return new Promise((resolve) => this.#deliver(resolve))
  }
}
