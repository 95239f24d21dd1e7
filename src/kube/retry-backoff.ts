// SPDX-License-Identifier: Apache-2.0
import { applyJitter, computeBackoffMs } from '../lib/backoff.ts'

/** Backoff after the second consecutive failure. It doubles with each further failure. */
const INITIAL_BACKOFF_MS = 500
/**
 * Upper limit of the backoff: long enough to protect a restarted API server from its clients, and short enough for a
 * waiting user.
 */
const MAX_BACKOFF_MS = 30_000
/** Upper limit of the delay that a server can request with Retry-After. */
const MAX_RETRY_AFTER_MS = 120_000

/**
 * Returns the delay in milliseconds before an API server request is retried after `failures` consecutive failures,
 * using exponential backoff with jitter. The first failure is retried immediately, because lost connections are routine
 * (proxy timeouts, restarts). `random` is in [0, 1] and scales the delay to between 50 and 100 %.
 */
export function computeRetryDelayMs(failures: number, retryAfterMs: number | null, random: number): number {
  const baseMs =
    failures <= 1 ? 0 : computeBackoffMs(failures - 2, { initialMs: INITIAL_BACKOFF_MS, maxMs: MAX_BACKOFF_MS })
  const jitteredMs = applyJitter(baseMs, random)

  // Retry-After is a lower bound. The added jitter keeps clients from retrying at the same time.
  const requestedMs = Math.min(retryAfterMs ?? 0, MAX_RETRY_AFTER_MS) * (1 + random / 4)
  return Math.max(jitteredMs, requestedMs)
}
