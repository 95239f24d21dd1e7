// SPDX-License-Identifier: Apache-2.0
import { uptime } from 'node:os'

/** Clock for code that does I/O; the simulator has one that jumps. Pure code gets times with its events. */
export type Timer = Readonly<{ cancel(): void }>

export interface Clock {
  /** Milliseconds since an arbitrary start; never decreases. */
  monotonicMs(): number
  /** Milliseconds since 1970, only for people and timestamps. */
  wallMs(): number
  /** Calls `fire` once after the delay. A negative delay is a deadline that has passed, and counts as 0. */
  after(delayMs: number, fire: () => void): Timer
}

/** Node warns about a longer delay, and fires the timer at once. This one is almost 25 days. */
const MAX_DELAY_MS = 2 ** 31 - 1

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, fire) {
    const handle = setTimeout(fire, delayMs > 0 ? Math.min(delayMs, MAX_DELAY_MS) : 0)
    return { cancel: () => clearTimeout(handle) }
  },
}

/**
 * Milliseconds since the machine started, including its sleep, which monotonicMs leaves out (CLOCK_BOOTTIME, in steps
 * of 10 ms). Use it for times that others rely on while this machine sleeps.
 */
export function bootMs(): number {
  return uptime() * 1000
}

/** Resolves after the delay, or earlier if the signal aborts. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve()
    const end = (): void => {
      timer.cancel()
      signal?.removeEventListener('abort', end)
      resolve()
    }
    const timer = clock.after(delayMs, end)
    signal?.addEventListener('abort', end)
  })
}

/** Waits for the work, but no longer than the limit. Then it returns undefined, and the work continues. */
export async function within<T>(clock: Clock, limitMs: number, work: Promise<T>): Promise<T | undefined> {
  const limit = Promise.withResolvers<undefined>()
  const timer = clock.after(limitMs, () => limit.resolve(undefined))
  try {
    return await Promise.race([work, limit.promise])
  } finally {
    timer.cancel()
  }
}
