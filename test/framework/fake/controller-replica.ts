// SPDX-License-Identifier: Apache-2.0
/**
 * One of several controller replicas on an in-memory API server. Its watch events and writes can be delayed, and it can
 * be killed at any time.
 */

import type { Controller } from '../../../src/controller/controller.ts'
import type { ControllerOptions } from '../../../src/controller/options.ts'
import { runInBackground } from '../../../src/lib/background-task.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import { OperationalError } from '../../../src/lib/errors.ts'
import type {
  ObjectSource,
  ObjectWatchEvent,
  ObjectWatchListener,
  StatusAndEventSink,
} from '../../../src/lib/kube-object.ts'
import { createLog } from '../../../src/lib/log.ts'
import type { MemoryApiServer } from './memory-api-server.ts'

export type ControllerReplicaOptions = Readonly<{
  /** Creates the controller. It is injected because only tests may import the controller's entry point. */
  create(options: ControllerOptions): Controller
  /** Returns the number of event loop iterations by which to delay the next event batch or request. */
  delay(): number
}>

export class SimControllerReplica {
  readonly controller: Controller
  /** Requests that were sent stay in flight until this promise resolves. */
  requestBarrier: Promise<void> = Promise.resolve()
  /** Whether the replica may write. It is checked immediately before each request is sent. */
  mayWrite = false
  #dead = false
  #pendingBatches: (readonly ObjectWatchEvent[])[] = []
  #listener: ObjectWatchListener | null = null
  readonly #delay: () => number

  constructor(api: MemoryApiServer, { create, delay }: ControllerReplicaOptions) {
    const client = api.createClient()
    this.#delay = delay

    this.controller = create({
      source: this.#wrapSource(client),
      sink: this.#wrapSink(client),
      log: createLog('none'),
      clock: { ...systemClock, after: (delayMs, fire) => systemClock.after(Math.min(delayMs, 1), fire) },
      namespace: 'metallb-system',
      classes: [],
      fillDefaults: true,
      standby: true,
    })
  }

  async lead(): Promise<void> {
    this.mayWrite = true
    await this.controller.startLeading()
  }

  follow(): void {
    this.mayWrite = false
    this.controller.stopLeading()
  }

  /** Simulates SIGKILL. Requests in flight may still arrive, but no new ones are sent. */
  kill(): void {
    this.#dead = true
    this.mayWrite = false
    this.controller.stopLeading()
  }

  #wrapSource(client: ObjectSource): ObjectSource {
    return {
      ...client,
      start: (listener) => {
        this.#listener = listener
        return client.start({ ...listener, onEvents: (events) => this.#deliver(events) })
      },
      // Only a relist returns the state as of the time of the request. A resumed watch may still lag behind.
      refresh: async ({ relist } = {}) => {
        if (relist) this.#flush()
      },
    }
  }

  #wrapSink(client: StatusAndEventSink): StatusAndEventSink {
    const send = async <T>(request: () => Promise<T>): Promise<T> => {
      if (!this.mayWrite) throw new OperationalError({ code: 'notLeading' }, 'no longer the leader')

      await this.#waitTicks()
      await this.requestBarrier
      const result = await request()
      await this.#waitTicks()
      return result
    }

    return {
      writeStatus: (write) => send(() => client.writeStatus(write)),
      writeEvent: (event) => send(() => client.writeEvent(event)),
    }
  }

  async #waitTicks(): Promise<void> {
    for (let left = this.#delay(); left > 0; left--) await new Promise(setImmediate)
  }

  #deliver(events: readonly ObjectWatchEvent[]): void {
    this.#pendingBatches.push(events)
    runInBackground('delayed watch events', this.#deliverNext())
  }

  async #deliverNext(): Promise<void> {
    await this.#waitTicks()
    const batch = this.#pendingBatches.shift()
    if (batch && !this.#dead) this.#listener?.onEvents(batch)
  }

  #flush(): void {
    for (const batch of this.#pendingBatches.splice(0)) {
      if (!this.#dead) this.#listener?.onEvents(batch)
    }
  }
}
