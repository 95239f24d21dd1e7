// SPDX-License-Identifier: Apache-2.0
/** Polls until a condition holds, for the commands that wait for the cluster. */
import { type Clock, sleep } from '../lib/clock.ts'

export type PollOptions = Readonly<{
  clock: Clock
  timeoutMs: number
  /** The pause between two checks, or a function that computes it from the duration of the last check. */
  intervalMs: number | ((checkMs: number) => number)
  signal?: AbortSignal
}>
export type PollResult<T> = Readonly<{ outcome: 'done'; value: T } | { outcome: 'timeout' | 'interrupted' }>

/**
 * Calls `check` until it returns something other than undefined, the timeout passes, or `signal` is aborted. `check` is
 * called at least once, and its errors propagate.
 */
export async function pollUntil<T>(
  { clock, timeoutMs, intervalMs, signal }: PollOptions,
  check: () => Promise<T | undefined>,
): Promise<PollResult<T>> {
  const deadlineMs = clock.monotonicMs() + timeoutMs
  for (;;) {
    const startMs = clock.monotonicMs()
    const value = await check()
    if (value !== undefined) return { outcome: 'done', value }

    const pauseMs = typeof intervalMs === 'number' ? intervalMs : intervalMs(clock.monotonicMs() - startMs)
    const remainingMs = deadlineMs - clock.monotonicMs()
    if (remainingMs > 0) await sleep(clock, Math.min(pauseMs, remainingMs), signal)
    if (signal?.aborted) return { outcome: 'interrupted' }
    if (remainingMs <= 0) return { outcome: 'timeout' }
  }
}
