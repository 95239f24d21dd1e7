// SPDX-License-Identifier: Apache-2.0
/**
 * Derives the health of a member cluster from health check results, with success and failure thresholds and flap
 * damping.
 */
import type { HealthCheckConfig } from './global-service.ts'

/** Health of a member cluster. It is `unknown` if there are too few probe results, or if they are inconclusive. */
export type MemberHealth = 'up' | 'down' | 'unknown'

export type HealthProbeHistory = Readonly<{
  health: MemberHealth
  /** Time at which `health` last changed, on the wall clock of the observing cluster. */
  sinceMs: number
  /** Why the last probe failed, or '' if it succeeded. */
  reason: string
  /**
   * Whether the last probe, or the last failed probe while the member is down, got no response at all. The network may
   * then be partitioned while the member is healthy.
   */
  isUnresponsive: boolean
  /** Number of consecutive probes with the latest result: positive for successes, negative for failures. */
  streak: number
  /** Times at which the member went down within the last FLAP_WINDOW_MS. */
  downTimesMs: readonly number[]
}>

/**
 * Flap damping window. Each additional transition to down within it doubles the number of successful probes needed to
 * be up again.
 */
const FLAP_WINDOW_MS = 10 * 60_000
/**
 * Maximum number of doublings of the success threshold (a factor of 32), so that a recovered member is not excluded for
 * longer than it was unstable.
 */
const MAX_DOUBLINGS = 5

/** Returns the initial health probe history of a member cluster that has not been probed yet. */
export function createHealthProbeHistory(nowMs: number): HealthProbeHistory {
  return { health: 'unknown', sinceMs: nowMs, reason: '', isUnresponsive: false, streak: 0, downTimesMs: [] }
}

/** Result of one health probe. `reason` is '' if the probe succeeded. */
export type HealthProbeResult = Pick<HealthProbeHistory, 'reason' | 'isUnresponsive'>

/**
 * Returns a member cluster's health probe history after one more probe, applying the success and failure thresholds and
 * flap damping.
 */
export function recordProbeResult(
  previous: HealthProbeHistory,
  { reason, isUnresponsive }: HealthProbeResult,
  {
    successThreshold,
    failureThreshold,
    nowMs,
  }: Pick<HealthCheckConfig, 'successThreshold' | 'failureThreshold'> & Readonly<{ nowMs: number }>,
): HealthProbeHistory {
  const { health } = previous
  const hasSucceeded = reason === ''

  // `streak` stores successes as a positive number and failures as a negative one. Each kind of result resets the
  // other.
  const successes = hasSucceeded ? Math.max(previous.streak, 0) + 1 : 0
  const failures = hasSucceeded ? 0 : Math.max(-previous.streak, 0) + 1
  const streak = successes - failures

  // Flap damping: each recent transition to down, except the first, doubles the number of successes that are required.
  const downTimesMs = previous.downTimesMs.filter((downMs) => nowMs - downMs < FLAP_WINDOW_MS)
  const repeatedDowns = Math.max(downTimesMs.length - 1, 0)
  const requiredSuccesses = successThreshold * 2 ** Math.min(repeatedDowns, MAX_DOUBLINGS)

  if (health !== 'up' && successes >= requiredSuccesses) {
    return { health: 'up', sinceMs: nowMs, reason, isUnresponsive, streak, downTimesMs }
  }
  if (health !== 'down' && failures >= failureThreshold) {
    const updatedDownTimesMs = health === 'up' ? [...downTimesMs, nowMs] : downTimesMs
    return { health: 'down', sinceMs: nowMs, reason, isUnresponsive, streak, downTimesMs: updatedDownTimesMs }
  }

  // A member that responds again after being unresponsive has not necessarily failed. It stays marked as unresponsive,
  // which observers treat as unknown health, until it reaches the success threshold.
  const isReturning = health === 'down' && previous.isUnresponsive && hasSucceeded
  return { ...previous, reason, isUnresponsive: isUnresponsive || isReturning, streak, downTimesMs }
}

export type ObservedHealth = Pick<HealthProbeHistory, 'health' | 'sinceMs' | 'reason'>

export type HealthObservationInput = Readonly<{
  /** Whether the member is the local cluster. */
  isLocal: boolean
  /** The member's probe history, or undefined if it is not probed. */
  probeHistory: HealthProbeHistory | undefined
  /** The member cluster's report, or undefined if it cannot be read. */
  report: Readonly<{ endpoints: number }> | undefined
  /** The previously observed health. */
  previous: ObservedHealth | undefined
  /** Current time on the wall clock. */
  nowMs: number
}>

/**
 * Returns the current health of a member cluster, from health probes or else from the endpoint count that it reports.
 *
 * Until the first probes are conclusive, the previous health applies, even if a previous process recorded it. There is
 * one exception: the local cluster stops counting as up as soon as it fails a probe.
 *
 * If the probes of a remote cluster get no response, its health becomes unknown. This happens immediately if its API
 * server is also unreadable, and otherwise once the failure threshold is reached.
 */
export function observeMemberHealth({
  isLocal,
  probeHistory,
  report,
  previous,
  nowMs,
}: HealthObservationInput): ObservedHealth {
  const areProbesInconclusive = probeHistory?.health === 'unknown'
  const hasFailedLastProbe = probeHistory !== undefined && probeHistory.reason !== ''
  const isPreviousRefuted = isLocal && previous?.health === 'up' && hasFailedLastProbe
  if (areProbesInconclusive && previous && !isPreviousRefuted) return previous

  const { health: rawHealth, reason } = probeHistory ?? deriveHealthFromReport(report)
  const isUpAndReadable = rawHealth === 'up' && report !== undefined
  const mayBePartitioned = probeHistory?.isUnresponsive && !isLocal && !isUpAndReadable
  const health = mayBePartitioned ? 'unknown' : rawHealth
  const sinceMs = previous?.health === health ? previous.sinceMs : nowMs
  return { health, sinceMs, reason }
}

function deriveHealthFromReport(report: HealthObservationInput['report']): Pick<ObservedHealth, 'health' | 'reason'> {
  if (!report) return { health: 'unknown', reason: '' }
  return report.endpoints > 0 ? { health: 'up', reason: '' } : { health: 'down', reason: 'it has no endpoints' }
}
