// SPDX-License-Identifier: Apache-2.0
/**
 * Verifies and dates *blackouts*: the times in which no speaker ran, and which therefore have no witness. A speaker
 * reports the end of one if it starts and finds no other. It may only be cut off, so the speakers' Pods must agree.
 */
import type { V1Pod } from '@kubernetes/client-node'
import { BLACKOUT, Incident, type IncidentHistory } from '../../findings/incident-history.ts'
import type { IncidentJournal } from '../../findings/incident-journal.ts'
import type { LeaderGap } from '../../kube/leader-election.ts'
import type { Clock } from '../../lib/clock.ts'
import { isPodReady, type Json } from '../../lib/kube-json.ts'
import { asRecord } from '../../lib/unstructured.ts'
import { parseOrNull } from '../../model/schema.ts'

/** A dead node's Pod looks ready until Kubernetes marks the node as unreachable, which takes about a minute. */
const MAX_STALE_POD_MS = 180_000
const LIST_INTERVAL_MS = 10_000
/** After a power loss, the first speaker starts at most this long after the first controller. */
const MAX_START_LAG_MS = 600_000
/** The times in a Pod's status have whole seconds, and come from different clocks. */
const TOLERANCE_MS = 5000

type Pod = Json<V1Pod>

export type BlackoutVerifierOptions = Readonly<{
  listSpeakerPods(): Promise<readonly Pod[]>
  getLeaderGap(): LeaderGap | undefined
  /** `lastStopMs` is when a speaker last said that it stops. */
  journals: Readonly<{ lastStopMs: number | undefined }>
  clock: Clock
}>

export class BlackoutVerifier {
  readonly #options: BlackoutVerifierOptions
  /** When each journal that is held back was first checked, by its ID. */
  #checkedMs = new Map<string, number>()
  #nextListMs = 0

  constructor(options: BlackoutVerifierOptions) {
    this.#options = options
  }

  /**
   * Returns the journals that can be merged now. A blackout in them has `isStartEstimated` if it is confirmed. A journal
   * is left out while a speaker may have survived its blackout. Throws KubeError.
   */
  async verify(journals: readonly IncidentJournal[], { cursors }: IncidentHistory): Promise<IncidentJournal[]> {
    const { clock, listSpeakerPods } = this.#options
    const nowMs = clock.monotonicMs()

    const claims = journals.flatMap((journal) => findNewBlackout(journal, cursors[journal.id]) ?? [])
    const verified = journals.filter((journal) => !claims.some((claim) => claim.journal === journal))
    this.#checkedMs = new Map(claims.map(({ journal: { id } }) => [id, this.#checkedMs.get(id) ?? nowMs]))
    if (claims.length === 0 || nowMs < this.#nextListMs) return verified

    const pods = await listSpeakerPods()
    for (const { journal, report, blackout } of claims) {
      const { node, ...facts } = blackout
      const endMs = Date.parse(blackout.start)
      const startMs = this.#estimateStartMs(pods, endMs)

      if (startMs === undefined) {
        verified.push(journal)
      } else if (!pods.some((pod) => pod.spec?.nodeName !== node && hasSurvived(pod, { startMs, endMs }))) {
        const incident = { ...facts, start: new Date(startMs).toISOString(), isStartEstimated: true }
        verified.push({ ...journal, reports: journal.reports.map((r) => (r === report ? { ...r, incident } : r)) })
      } else if (nowMs - (this.#checkedMs.get(journal.id) ?? nowMs) >= MAX_STALE_POD_MS) {
        verified.push(journal)
      } else {
        this.#nextListMs = nowMs + LIST_INTERVAL_MS
      }
    }
    return verified
  }

  /** Returns the last sign of a running speaker before `endMs`. There is none after an installation. */
  #estimateStartMs(pods: readonly Pod[], endMs: number): number | undefined {
    const { getLeaderGap, journals } = this.#options

    // The kubelet notices a power loss only after the next boot. The Lease tells when the controller went down too.
    const gap = getLeaderGap()
    const lastRenewalMs = gap && gap.toMs > endMs - MAX_START_LAG_MS ? gap.fromMs : undefined
    const exits = pods.flatMap((pod) => findLastExit(pod) ?? [])
    const exitsMs = exits.filter(({ isExact }) => isExact || lastRenewalMs === undefined).map(({ atMs }) => atMs)

    const signsMs = [lastRenewalMs, journals.lastStopMs, ...exitsMs].filter((ms) => ms !== undefined)
    return signsMs.filter((ms) => ms < endMs).toSorted((a, b) => b - a)[0]
  }
}

function findNewBlackout(journal: IncidentJournal, cursor = 0) {
  const report = journal.reports.find(({ incident }) => asRecord(incident)['cause'] === BLACKOUT)
  const blackout = report && report.number > cursor ? parseOrNull(Incident, report.incident) : null
  return blackout && { journal, report, blackout }
}

function getSpeakerStatus({ status }: Pod) {
  return status?.containerStatuses?.find(({ name }) => name === 'speaker')
}

/** Returns when the Pod's previous speaker ended. It is not exact if the container runtime did not see that happen. */
function findLastExit(pod: Pod): Readonly<{ atMs: number; isExact: boolean }> | undefined {
  const { state, lastState } = getSpeakerStatus(pod) ?? {}
  const exit = state?.terminated ?? lastState?.terminated
  if (!exit) return undefined

  const isExact = exit.reason !== 'Unknown' && exit.reason !== 'ContainerStatusUnknown'
  return { atMs: Date.parse(exit.finishedAt ?? state?.running?.startedAt ?? ''), isExact }
}

/** Reports whether the Pod's speaker has run throughout the period, or was announcing before its end. */
function hasSurvived(pod: Pod, { startMs, endMs }: Readonly<{ startMs: number; endMs: number }>): boolean {
  if (!isPodReady(pod)) return false

  const startedMs = Date.parse(getSpeakerStatus(pod)?.state?.running?.startedAt ?? '')
  const readyMs = Date.parse(pod.status?.conditions?.find(({ type }) => type === 'Ready')?.lastTransitionTime ?? '')
  return startedMs < startMs - TOLERANCE_MS || readyMs < endMs - TOLERANCE_MS
}
