// SPDX-License-Identifier: Apache-2.0
/** Exponential backoff with jitter. Callers keep their own failure counts and timers. */

/** The initial and maximum delay of an exponential backoff, in milliseconds. */
export type BackoffPolicy = Readonly<{ initialMs: number; maxMs: number }>

/**
 * Returns the delay in milliseconds before a retry: `initialMs` for retry 0, doubled for each further retry, and capped
 * at `maxMs`. A negative `retry` is treated as 0.
 */
export function computeBackoffMs(retry: number, { initialMs, maxMs }: BackoffPolicy): number {
  return Math.min(initialMs * 2 ** Math.max(retry, 0), maxMs)
}

/**
 * Scales a delay to between 50% and 100%, so that clients that failed together do not retry together. `random` is a
 * number from 0 to 1.
 */
export function applyJitter(delayMs: number, random: number): number {
  return delayMs * (0.5 + random / 2)
}
