// SPDX-License-Identifier: Apache-2.0
/** Polls for a condition with a timeout. */
import { setTimeout as sleep } from 'node:timers/promises'
import { OperationalError } from '../../../src/lib/errors.ts'

export type ExpectationError = OperationalError<{ code: 'notObserved' }>

/** The timeout is generous, for a slow and busy machine. Only a failing test waits this long. */
export const DEFAULT_TIMEOUT_MS = 20_000
const POLL_INTERVAL_MS = 5

export type PollTiming = Readonly<{ timeoutMs: number; intervalMs: number }>
/** For probes that spawn a process or send a request. */
export const SLOW_POLLING: PollTiming = { timeoutMs: 30_000, intervalMs: 100 }

/** Builds the message for a timeout: what did not happen and which component to check. It may run diagnostics first. */
export type FailureDescriber = () => string | Promise<string>

/** Creates the error that reports an unmet expectation in a test or demo step. */
export function createExpectationError(message: string): ExpectationError {
  return new OperationalError({ code: 'notObserved' }, message)
}

/**
 * Calls `probe` repeatedly and returns its first defined result. On timeout, throws an `ExpectationError` with the
 * message from `describeFailure`. `timing` may be just the timeout in milliseconds, to poll every few milliseconds.
 */
export async function pollUntil<T>(
  probe: () => T | undefined | Promise<T | undefined>,
  describeFailure: FailureDescriber,
  timing: PollTiming | number = DEFAULT_TIMEOUT_MS,
): Promise<T> {
  const { timeoutMs, intervalMs } =
    typeof timing === 'number' ? { timeoutMs: timing, intervalMs: POLL_INTERVAL_MS } : timing

  const deadlineMs = performance.now() + timeoutMs
  for (;;) {
    const result = await probe()
    if (result !== undefined) return result
    if (performance.now() >= deadlineMs) throw createExpectationError(await describeFailure())
    await sleep(intervalMs)
  }
}

/** Calls `pollUntil` for a boolean condition. `description` names it in the error, by default as its code. */
export async function waitUntil(
  condition: () => boolean | Promise<boolean>,
  description = String(condition),
  timing?: PollTiming | number,
): Promise<void> {
  await pollUntil(
    async () => (await condition()) || undefined,
    () => `timed out waiting for: ${description}`,
    timing,
  )
}

/**
 * Repeats `check` until it does not throw, and returns its result. On timeout, throws its last error. `timing` may be
 * just the timeout in milliseconds.
 */
export async function eventually<T>(
  check: () => T | Promise<T>,
  timing: PollTiming | number = SLOW_POLLING,
): Promise<T> {
  const { timeoutMs, intervalMs } = typeof timing === 'number' ? { ...SLOW_POLLING, timeoutMs: timing } : timing
  const deadlineMs = performance.now() + timeoutMs

  for (;;) {
    try {
      return await check()
    } catch (error) {
      if (performance.now() > deadlineMs) throw error
    }
    await sleep(intervalMs)
  }
}
