// SPDX-License-Identifier: Apache-2.0
/**
 * State machine of a health check: two consecutive successful probes make it pass, and three consecutive failed probes
 * make it fail.
 */

/**
 * Number of consecutive successful probes after which a health check passes. A single success may come from a server in
 * a crash loop.
 */
export const RISE = 2
/**
 * Number of consecutive failed probes after which a health check fails. At one probe every 2 s this takes 6 s, and a
 * single lost probe has no effect.
 */
export const FALL = 3

/** Status of a health check. It is `unknown` until either threshold has been reached. */
export type ProbeState = 'unknown' | 'passing' | 'failing'

/**
 * Status of a health check, and the number of consecutive probes with the same result. That number is capped at the
 * threshold and negative for failures.
 */
export type GateSession = Readonly<{ state: ProbeState; inRow: number }>

export type ProbeResult = Readonly<{ ok: true }> | Readonly<{ ok: false; reason: string }>

export const NEW_GATE: GateSession = { state: 'unknown', inRow: 0 }

/**
 * Applies a probe result to the state of a health check. Returns the new state and the reason for a status change, or
 * null if the status is unchanged.
 */
export function step({ state, inRow }: GateSession, result: ProbeResult): [GateSession, why: string | null] {
  const next = result.ok ? Math.min(Math.max(inRow, 0) + 1, RISE) : Math.max(Math.min(inRow, 0) - 1, -FALL)
  if (next === RISE && state !== 'passing') return [{ state: 'passing', inRow: next }, `${RISE} good answers in a row`]
  if (!result.ok && next === -FALL && state !== 'failing') return [{ state: 'failing', inRow: next }, result.reason]
  return [{ state, inRow: next }, null]
}
