// SPDX-License-Identifier: Apache-2.0
/**
 * Fair CPU scheduling for the clients of a server. One task runs per event loop iteration, so that health probes, Lease
 * renewals and other servers are served in between. The source that has used the least time runs first, so an expensive
 * client cannot starve others.
 */
import type { Socket } from 'node:net'
import { Fault } from './fault.ts'
import { sourceOf } from './room.ts'

/** Error details of a scheduled task whose connection closed before it could run. */
export type TurnFault = Readonly<{ code: 'gone' }>

/**
 * Runs a synchronous task when the fair scheduler selects it. Rejects with the task's error, or with OperationalError
 * `gone` if the connection closes first.
 */
export type Compute = <T>(work: () => T) => Promise<T>

/** Maximum number of client sources whose CPU time is tracked. Beyond it, the accounting is reset. */
const MOST_SOURCES = 1000

type Waiting = Readonly<{ source: string; begin(): void }>

/** Shares CPU time fairly between the client addresses of a server, running one task per event loop iteration. */
export class Turns {
  /** Queued tasks in order of arrival. */
  readonly #waiting = new Set<Waiting>()
  /** CPU time in milliseconds that each source has used since the queue was last empty. */
  readonly #usedMs = new Map<string, number>()
  #isScheduled = false

  /** Returns a function that schedules tasks on behalf of the client of this socket. */
  of(socket: Socket): Compute {
    const source = sourceOf(socket.remoteAddress ?? '')
    return async (work) => {
      await this.#turn(source, socket)
      const startMs = performance.now()
      try {
        return work()
      } finally {
        this.#usedMs.set(source, (this.#usedMs.get(source) ?? 0) + performance.now() - startMs)
      }
    }
  }

  async #turn(source: string, socket: Socket): Promise<void> {
    if (socket.destroyed) throw gone()
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const waiting = { source, begin: resolve }
    const leave = () => reject(gone())
    socket.once('close', leave)
    this.#waiting.add(waiting)
    // A new source starts at the lowest recorded usage. Otherwise a client could gain priority by changing its address.
    const least = Math.min(...this.#usedMs.values())
    if (!this.#usedMs.has(source)) this.#usedMs.set(source, Number.isFinite(least) ? least : 0)
    this.#schedule()
    try {
      await promise
    } finally {
      socket.off('close', leave)
      // The task may retain a large request body, so it must not outlive the connection.
      this.#waiting.delete(waiting)
    }
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => this.#next())
  }

  #next(): void {
    this.#isScheduled = false
    const usedBy = ({ source }: Waiting) => this.#usedMs.get(source) ?? 0
    const [first] = [...this.#waiting].toSorted((a, b) => usedBy(a) - usedBy(b))
    if (!first || this.#usedMs.size > MOST_SOURCES) this.#usedMs.clear()
    if (!first) return
    this.#waiting.delete(first)
    first.begin()
    this.#schedule()
  }
}

function gone(): Fault<TurnFault> {
  return new Fault({ code: 'gone' }, 'the connection is closed')
}
