// SPDX-License-Identifier: Apache-2.0
/**
 * Fair CPU scheduling for the clients of a server. One task runs per event loop iteration, so that health probes, Lease
 * renewals and other servers are served in between. The source that has used the least time runs first, so an expensive
 * client cannot starve others.
 */

import type { Socket } from 'node:net'
import { getClientRateLimitKey } from './connection-limiter.ts'
import { OperationalError } from './errors.ts'
import { runTimeSlice } from './steps.ts'

/** Error details of a scheduled task whose connection closed before it could run. */
type ConnectionClosedDetails = Readonly<{ code: 'gone' }>

/**
 * Runs a synchronous task when the fair scheduler selects it. Rejects with the task's error, or with OperationalError
 * `gone` if the connection closes first.
 */
export type ScheduleTaskFn = <T>(work: () => T) => Promise<T>

/** Runs a computation as a series of tasks, each of one time slice. Rejects like `schedule`. */
export async function scheduleSteps<T>(schedule: ScheduleTaskFn, steps: Generator<void, T>): Promise<T> {
  for (;;) {
    const step = await schedule(() => runTimeSlice(steps))
    if (step.done) return step.value
  }
}

/** Maximum number of client sources whose CPU time is tracked. Beyond it, the accounting is reset. */
const MAX_TRACKED_SOURCES = 1000

type QueuedTask = Readonly<{ source: string; position: number; begin(): void }>

/** Shares CPU time fairly between the client addresses of a server, running one task per event loop iteration. */
export class FairScheduler {
  /** Queued tasks in order of arrival. */
  readonly #queue = new Set<QueuedTask>()
  /** CPU time in milliseconds that each source has used since the queue was last empty. */
  readonly #usedMs = new Map<string, number>()
  #requests = 0
  #isScheduled = false

  /** Returns a function that schedules the tasks of one request on behalf of the client of this socket. */
  forConnection(socket: Socket): ScheduleTaskFn {
    const source = getClientRateLimitKey(socket.remoteAddress ?? '')
    const position = this.#requests++
    return async (work) => {
      await this.#waitForSlot(source, position, socket)

      const startMs = performance.now()
      try {
        return work()
      } finally {
        const usedMs = this.#usedMs.get(source) ?? 0
        this.#usedMs.set(source, usedMs + performance.now() - startMs)
      }
    }
  }

  /** Queues a task of `source` and resolves when it is that task's turn. Rejects if the socket closes first. */
  async #waitForSlot(source: string, position: number, socket: Socket): Promise<void> {
    if (socket.destroyed) throw createClosedError()

    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const task = { source, position, begin: resolve }
    const onClose = () => reject(createClosedError())
    socket.once('close', onClose)
    this.#queue.add(task)

    // A new source starts at the lowest recorded usage. Otherwise a client could gain priority by changing its address.
    if (!this.#usedMs.has(source)) {
      const lowestMs = this.#usedMs.size === 0 ? 0 : Math.min(...this.#usedMs.values())
      this.#usedMs.set(source, lowestMs)
    }
    this.#schedule()

    try {
      await promise
    } finally {
      socket.off('close', onClose)
      // The task may retain a large request body, so it must not outlive the connection.
      this.#queue.delete(task)
    }
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => this.#runNext())
  }

  /**
   * Starts the queued task whose source has used the least CPU time. Among equals, the oldest request goes first. If a
   * source's requests took turns, all of them would finish late, and hold their memory at the same time.
   */
  #runNext(): void {
    this.#isScheduled = false

    const getUsedMs = ({ source }: QueuedTask) => this.#usedMs.get(source) ?? 0
    const [nextTask] = [...this.#queue].toSorted((a, b) => getUsedMs(a) - getUsedMs(b) || a.position - b.position)

    // The accounting starts over when the queue is empty, or when too many sources are tracked.
    if (!nextTask || this.#usedMs.size > MAX_TRACKED_SOURCES) this.#usedMs.clear()
    if (!nextTask) return

    this.#queue.delete(nextTask)
    nextTask.begin()
    this.#schedule()
  }
}

function createClosedError(): OperationalError<ConnectionClosedDetails> {
  return new OperationalError({ code: 'gone' }, 'the connection is closed')
}
