// SPDX-License-Identifier: Apache-2.0
/**
 * Derives the health of a member cluster from health check results, with success and failure thresholds and flap
 * damping.
 */
import type { HealthCheck } from './global-service.ts'

/** Health of a member cluster. It is `unknown` if there are too few probe results, or if they are inconclusive. */
export type MemberHealth = 'up' | 'down' | 'unknown'

export type Sighting = Readonly<{
  health: MemberHealth
  /** Time at which `health` last changed, on the wall clock of the observing cluster. */
  sinceMs: number
  /** Why the last probe failed, or '' if it succeeded. */
  why: string
  /**
   * Whether the last probe, or the last failed probe while the member is down, got no response at all. The network may
   * then be partitioned while the member is healthy.
   */
  isSilent: boolean
  /** Number of consecutive probes with the latest result: positive for successes, negative for failures. */
  inRow: number
  /** Times at which the member went down within the last FLAP_WINDOW_MS. */
  fallsMs: readonly number[]
}>

/**
 * Flap damping window. Each additional transition to down within it doubles the number of successful probes needed to
 * be up again.
 */
const FLAPPING_MS = 10 * 60_000
/**
 * Maximum number of doublings of the success threshold (a factor of 32), so that a recovered member is not excluded for
 * longer than it was unstable.
 */
const MOST_DOUBLINGS = 5

/** Returns the probe history of a member that has not been probed yet. */
export function unseen(nowMs: number): Sighting {
  return { health: 'unknown', sinceMs: nowMs, why: '', isSilent: false, inRow: 0, fallsMs: [] }
}

/** Result of one health probe. `reason` is '' if the probe succeeded. */
export type ProbeOutcome = Pick<Sighting, 'why' | 'isSilent'>

/**
 * Returns a member's probe history after one more probe, applying the success and failure thresholds and flap damping.
 */
export function afterProbe(
  before: Sighting,
  { why, isSilent }: ProbeOutcome,
  { passes, fails, nowMs }: Pick<HealthCheck, 'passes' | 'fails'> & Readonly<{ nowMs: number }>,
): Sighting {
  const { health } = before
  const fallsMs = before.fallsMs.filter((fallMs) => nowMs - fallMs < FLAPPING_MS)
  const inRow = why === '' ? Math.max(before.inRow, 0) + 1 : Math.min(before.inRow, 0) - 1
  const needed = passes * 2 ** Math.min(Math.max(fallsMs.length - 1, 0), MOST_DOUBLINGS)
  if (health !== 'up' && inRow >= needed) return { health: 'up', sinceMs: nowMs, why, isSilent, inRow, fallsMs }
  if (health !== 'down' && inRow <= -fails) {
    const falls = health === 'up' ? [...fallsMs, nowMs] : fallsMs
    return { health: 'down', sinceMs: nowMs, why, isSilent, inRow, fallsMs: falls }
  }
  // A member that responds again after being unresponsive has not necessarily failed. Its health is unknown until it
  // reaches the success threshold.
  const isReturning = health === 'down' && before.isSilent && why === ''
  return { ...before, why, isSilent: isSilent || isReturning, inRow, fallsMs }
}

export type Seen = Pick<Sighting, 'health' | 'sinceMs' | 'why'>

export type Sight = Readonly<{
  /** Whether the member is the local cluster. */
  isOwn: boolean
  /** The member's probe history, or undefined if it is not probed. */
  probed: Sighting | undefined
  /** The member cluster's report, or undefined if it cannot be read. */
  report: Readonly<{ endpoints: number }> | undefined
  /** The previously observed health. */
  before: Seen | undefined
  /** Current time on the wall clock. */
  nowMs: number
}>

/**
 * Returns the current health of a member, from probes or else from the endpoint count that it reports.
 *
 * Until the first probes are conclusive, the previous health applies, even if a previous process recorded it, unless
 * the local member fails a probe. If probes of a remote cluster get no response, its health is unknown: immediately if
 * the cluster is also unreadable, and otherwise once the failure threshold is reached.
 */
export function seenNow({ isOwn, probed, report, before, nowMs }: Sight): Seen {
  const isRefuted = isOwn && before?.health === 'up' && probed?.why !== ''
  if (probed?.health === 'unknown' && before && !isRefuted) return before
  const { health: found, why } = probed ?? fromReport(report)
  const isConfirmed = found === 'up' && report !== undefined
  const health = probed?.isSilent && !isOwn && !isConfirmed ? 'unknown' : found
  const sinceMs = before?.health === health ? before.sinceMs : nowMs
  return { health, sinceMs, why }
}

function fromReport(report: Sight['report']): Pick<Seen, 'health' | 'why'> {
  if (!report) return { health: 'unknown', why: '' }
  return report.endpoints > 0 ? { health: 'up', why: '' } : { health: 'down', why: 'it has no endpoints' }
}
