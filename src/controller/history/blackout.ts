// SPDX-License-Identifier: Apache-2.0
/**
 * Judges a speaker's report of a *blackout*: a time in which no speaker ran, and which therefore has no witness. The
 * report has only the end. Its speaker may also just be cut off from the others.
 */
import type { V1Pod } from '@kubernetes/client-node'
import type { Incident } from '../../findings/incident-history.ts'
import type { LeaderGap } from '../../kube/leader-election.ts'
import { isPodReady, type Json } from '../../lib/kube-json.ts'

/** After a power loss, the first speaker starts at most this long after the first controller. */
const MAX_START_LAG_MS = 600_000
/** The times in a Pod's status have whole seconds, and come from different clocks. */
const TOLERANCE_MS = 5000

type Pod = Json<V1Pod>

/** All times are in milliseconds since the epoch. */
export type BlackoutEvidence = Readonly<{
  pods: readonly Pod[]
  leaderGap: LeaderGap | undefined
  /** When a speaker last stopped. */
  lastStopMs: number | undefined
  /** When the recording of the history began. */
  sinceMs: number
}>

/** A time at which a speaker was still running. If it `isLate`, the speaker ended at an unknown time before. */
type SignOfLife = Readonly<{ atMs: number; isLate?: boolean; isOrderly?: boolean }>

/** Returns the incident with its start and kind. The verdict is `doubted` while a speaker seems to have survived. */
export function judgeBlackout(report: Incident, evidence: BlackoutEvidence): Incident | 'refuted' | 'doubted' {
  const { node, ...facts } = report
  const { pods, lastStopMs = 0, sinceMs } = evidence
  const endMs = Date.parse(report.start)

  // An installation has no earlier sign of life, and a rollout goes on to stop further speakers.
  const last = findLastSignOfLife(evidence, endMs)
  if (!last || last.atMs < sinceMs || lastStopMs > endMs) return 'refuted'

  const { own = [], others = [] } = Object.groupBy(pods, ({ spec }) => (spec?.nodeName === node ? 'own' : 'others'))
  if (others.some((pod) => hasSurvived(pod, last.atMs, endMs))) return 'doubted'

  // A crash or a power loss keeps the Pod.
  const isReplaced = own.some(
    ({ metadata }) => Date.parse(metadata?.creationTimestamp ?? '') > last.atMs - TOLERANCE_MS,
  )
  const isPlanned = isReplaced || own.some((pod) => findLastExit(pod)?.isOrderly)
  return {
    ...facts,
    kind: isPlanned ? 'planned' : 'failure',
    start: new Date(last.atMs).toISOString(),
    startEstimate: last.isLate ? 'late' : 'close',
  }
}

function findLastSignOfLife({ pods, leaderGap, lastStopMs }: BlackoutEvidence, endMs: number): SignOfLife | undefined {
  let signs = pods.flatMap((pod) => findLastExit(pod) ?? [])

  // The kubelet notices a power loss only after the next boot. If the controller lost power too, its Lease tells more.
  const isGapRelated = leaderGap && leaderGap.fromMs < endMs && leaderGap.toMs > endMs - MAX_START_LAG_MS
  if (isGapRelated) signs = [...signs.filter(({ isLate }) => !isLate), { atMs: leaderGap.fromMs }]
  if (lastStopMs !== undefined) signs.push({ atMs: lastStopMs })

  return signs.filter(({ atMs }) => atMs < endMs).toSorted((a, b) => b.atMs - a.atMs)[0]
}

function findLastExit(pod: Pod): SignOfLife | undefined {
  const { state, lastState } = getSpeakerStatus(pod) ?? {}
  const exit = state?.terminated ?? lastState?.terminated
  if (!exit) return undefined

  return {
    atMs: Date.parse(exit.finishedAt ?? state?.running?.startedAt ?? ''),
    isLate: exit.reason === 'Unknown' || exit.reason === 'ContainerStatusUnknown',
    isOrderly: exit.exitCode === 0,
  }
}

/** Reports whether the Pod's speaker has run since before the start, or was announcing before the end. */
function hasSurvived(pod: Pod, startMs: number, endMs: number): boolean {
  if (!isPodReady(pod)) return false

  const startedMs = Date.parse(getSpeakerStatus(pod)?.state?.running?.startedAt ?? '')
  const readyMs = Date.parse(pod.status?.conditions?.find(({ type }) => type === 'Ready')?.lastTransitionTime ?? '')
  return startedMs < startMs - TOLERANCE_MS || readyMs < endMs - TOLERANCE_MS
}

function getSpeakerStatus({ status }: Pod) {
  return status?.containerStatuses?.find(({ name }) => name === 'speaker')
}
