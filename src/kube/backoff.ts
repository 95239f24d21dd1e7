// SPDX-License-Identifier: Apache-2.0
import { applyJitter, computeBackoffMs } from '../lib/backoff.ts'

/** Pause after the second failure in a row; it doubles with each further failure. */
const FIRST_PAUSE_MS = 500
/** Long enough to protect a restarted API server from all its clients, short enough for people who wait. */
const LONGEST_PAUSE_MS = 30_000
/** Longest pause that a server can request. */
const LONGEST_ASKED_MS = 120_000

/**
 * Returns how long to wait before the next attempt. There is none after the first failure, because every network loses
 * connections (proxy timeouts, restarts). `random` is 0 to 1, and scales the pause to 50 to 100 %.
 */
export function pauseMs(failures: number, retryAfterMs: number | null, random: number): number {
  const full =
    failures <= 1 ? 0 : computeBackoffMs(failures - 2, { initialMs: FIRST_PAUSE_MS, maxMs: LONGEST_PAUSE_MS })
  const own = applyJitter(full, random)
  // No client returns earlier than requested, and not all return at the same time.
  const asked = Math.min(retryAfterMs ?? 0, LONGEST_ASKED_MS) * (1 + random / 4)
  return Math.max(own, asked)
}
