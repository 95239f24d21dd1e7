// SPDX-License-Identifier: Apache-2.0
import { uptime } from 'node:os'

/**
 * Handle of a timer started by a Clock. I/O code uses an injectable Clock so that the simulator can run on virtual
 * time; pure code receives timestamps with its events.
 */
export type Timer = Readonly<{ cancel(): void }>

export interface Clock {
  /** Returns monotonic time in milliseconds since an arbitrary origin. */
  monotonicMs(): number
  /** Returns milliseconds since the Unix epoch. Use it only for display and timestamps. */
  wallMs(): number
  /** Calls `fire` once after the delay. A negative delay means that the deadline has passed and is treated as 0. */
  after(delayMs: number, fire: () => void): Timer
}

/** Maximum delay of setTimeout, almost 25 days. With a longer delay, Node.js prints a warning and fires immediately. */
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
 * Returns milliseconds since boot, including time spent suspended, which `monotonicMs` excludes (CLOCK_BOOTTIME, with
 * 10 ms resolution). Use it for deadlines that other machines rely on while this one is suspended.
 */
export function getTimeSinceBootMs(): number {
  return uptime() * 1000
}

/** Resolves after the delay, or earlier if the signal aborts. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) {
      resolve()
      return
    }

    const end = (): void => {
      timer.cancel()
      signal?.removeEventListener('abort', end)
      resolve()
    }
    const timer = clock.after(delayMs, end)
    signal?.addEventListener('abort', end)
  })
}

/** Awaits a promise for at most `timeoutMs`. Returns undefined on timeout; the underlying work is not cancelled. */
export async function awaitWithTimeout<T>(clock: Clock, timeoutMs: number, work: Promise<T>): Promise<T | undefined> {
  const timeout = Promise.withResolvers<undefined>()
  const timer = clock.after(timeoutMs, () => timeout.resolve(undefined))
  try {
    return await Promise.race([work, timeout.promise])
  } finally {
    timer.cancel()
  }
}
