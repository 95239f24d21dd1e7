// SPDX-License-Identifier: Apache-2.0
/**
 * State machine of a health check: two consecutive successful probes make it pass, and three consecutive failed probes
 * make it fail.
 */

/**
 * Number of consecutive successful probes after which a health check passes. A single success may come from a server in
 * a crash loop.
 */
const SUCCESS_THRESHOLD = 2
/**
 * Number of consecutive failed probes after which a health check fails. At one probe every 2 s this takes 6 s, and a
 * single lost probe has no effect.
 */
const FAILURE_THRESHOLD = 3

/** Status of a health check. It is `unknown` until either threshold has been reached. */
export type HealthCheckStatus = 'unknown' | 'passing' | 'failing'

/**
 * Status of a health check, and the number of consecutive probes with the same result. That number is capped at the
 * threshold and negative for failures.
 */
export type HealthCheckState = Readonly<{ state: HealthCheckStatus; streak: number }>

export type HealthProbeResult = Readonly<{ ok: true }> | Readonly<{ ok: false; reason: string }>

export const INITIAL_HEALTH_CHECK_STATE: HealthCheckState = { state: 'unknown', streak: 0 }

/**
 * Applies a probe result to the state of a health check. Returns the new state and the reason for a status change, or
 * null if the status is unchanged.
 */
export function applyProbeResult(
  { state, streak }: HealthCheckState,
  result: HealthProbeResult,
): [HealthCheckState, reason: string | null] {
  const nextStreak = computeNextStreak(streak, result)

  // A positive streak counts consecutive successes, and a negative streak consecutive failures.
  const hasEnoughSuccesses = nextStreak === SUCCESS_THRESHOLD
  const hasEnoughFailures = !result.ok && nextStreak === -FAILURE_THRESHOLD

  if (hasEnoughSuccesses && state !== 'passing') {
    return [{ state: 'passing', streak: nextStreak }, `${SUCCESS_THRESHOLD} consecutive successful probes`]
  }
  if (hasEnoughFailures && state !== 'failing') {
    return [{ state: 'failing', streak: nextStreak }, result.reason]
  }
  return [{ state, streak: nextStreak }, null]
}

/** Extends the streak by one probe, up to the threshold. A probe with the opposite result starts a new streak. */
function computeNextStreak(streak: number, { ok }: HealthProbeResult): number {
  if (ok) {
    const successes = Math.max(streak, 0) + 1
    return Math.min(successes, SUCCESS_THRESHOLD)
  }

  const failures = Math.max(-streak, 0) + 1
  return -Math.min(failures, FAILURE_THRESHOLD)
}
