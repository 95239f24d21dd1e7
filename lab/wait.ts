// SPDX-License-Identifier: Apache-2.0
/** Polls for a condition with a timeout. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Fault } from '../src/lib/fault.ts'

export type NotObserved = Fault<{ code: 'notObserved' }>

export const DEADLINE_MS = 5000
const POLL_MS = 5

/** Builds the message for a timeout: what did not happen and which component to check. It may run diagnostics first. */
export type Otherwise = () => string | Promise<string>

/** Creates the error that reports an unmet expectation in a test or demo step. */
export function notObserved(message: string): NotObserved {
  return new Fault({ code: 'notObserved' }, message)
}

/**
 * Calls `probe` every few milliseconds and returns its first defined result. On timeout, throws an `ExpectationError`
 * with the message from `describeFailure`.
 */
export async function until<T>(
  probe: () => T | undefined | Promise<T | undefined>,
  otherwise: Otherwise,
  patienceMs: number = DEADLINE_MS,
): Promise<T> {
  const deadlineMs = performance.now() + patienceMs
  for (;;) {
    const answer = await probe()
    if (answer !== undefined) return answer
    if (performance.now() >= deadlineMs) throw notObserved(await otherwise())
    await sleep(POLL_MS)
  }
}
