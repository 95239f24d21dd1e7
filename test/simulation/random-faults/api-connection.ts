// SPDX-License-Identifier: Apache-2.0
import type { ObjectSource, ObjectWatchEvent, ObjectWatchListener } from '../../../src/lib/kube-object.ts'

/** A speaker's connection to the API server. While it is down, requests and watch events wait, as they do in TCP. */
export class ApiConnection {
  readonly source: ObjectSource
  /** The Services whose EndpointSlice has changed while the connection was down. */
  readonly servicesWithLateEndpoints = new Set<string>()
  #isUp = false
  readonly #waiting: (() => void)[] = []

  /** Creates a connection that is down. */
  constructor(client: ObjectSource) {
    this.source = {
      ...client,
      start: async (listener) => {
        await this.#waitUntilUp()
        await client.start({ ...listener, onEvents: (events) => this.#deliverEvents(events, listener) })
      },
      refresh: () => this.#waitUntilUp(),
    }
  }

  setUp(isUp: boolean): void {
    this.#isUp = isUp
    if (!isUp) return

    for (const deliver of this.#waiting.splice(0)) deliver()
  }

  #deliverEvents(events: readonly ObjectWatchEvent[], listener: ObjectWatchListener): void {
    for (const { object } of events) {
      if (!this.#isUp && object.kind === 'EndpointSlice') this.servicesWithLateEndpoints.add(object.metadata.name)
    }

    this.#deliver(() => listener.onEvents(events))
  }

  #deliver(deliver: () => void): void {
    if (this.#isUp) deliver()
    else this.#waiting.push(deliver)
  }

  #waitUntilUp(): Promise<void> {
    return new Promise((resolve) => this.#deliver(resolve))
  }
}
