// SPDX-License-Identifier: Apache-2.0
import type { ObjectSource } from '../../../src/lib/kube-object.ts'

/** A speaker's connection to the API server. While it is down, requests and watch events wait, as they do in TCP. */
export class ApiConnection {
  readonly source: ObjectSource
  #isConnected = false
  readonly #waiting: (() => void)[] = []

  /** Creates a connection that is down. */
  constructor(client: ObjectSource) {
    this.source = {
      ...client,
      start: async (listener) => {
        await this.#waitUntilConnected()
        await client.start({
          ...listener,
          onEvents: (events) => this.#runWhenConnected(() => listener.onEvents(events)),
        })
      },
      refresh: () => this.#waitUntilConnected(),
    }
  }

  /** Whether a request or a watch event is waiting for the connection. */
  get isBehind(): boolean {
    return this.#waiting.length > 0
  }

  setConnected(isConnected: boolean): void {
    this.#isConnected = isConnected
    if (!isConnected) return

    for (const action of this.#waiting.splice(0)) action()
  }

  #runWhenConnected(action: () => void): void {
    if (this.#isConnected) action()
    else this.#waiting.push(action)
  }

  #waitUntilConnected(): Promise<void> {
    return new Promise((resolve) => this.#runWhenConnected(resolve))
  }
}
