// SPDX-License-Identifier: Apache-2.0
import { OWN_SPEAKER_LABEL_SELECTOR } from '../../daemon/speaker-pods.ts'
import { Incident, type IncidentHistory } from '../../findings/incident-history.ts'
import type { IncidentJournal } from '../../findings/incident-journal.ts'
import { BLACKOUT } from '../../findings/incident-text.ts'
import type { KubeApi } from '../../kube/api.ts'
import { PODS } from '../../kube/api-resources.ts'
import type { LeaderGap } from '../../kube/leader-election.ts'
import { listObjects } from '../../kube/objects.ts'
import type { Clock } from '../../lib/clock.ts'
import { asRecord } from '../../lib/unstructured.ts'
import { parseOrNull } from '../../model/schema.ts'
import { judgeBlackout } from './blackout.ts'
import type { JournalCache } from './journal-cache.ts'

/** A dead node's Pod looks ready until Kubernetes marks the node as unreachable, which takes about a minute. */
const MAX_DOUBT_MS = 180_000
const LIST_INTERVAL_MS = 10_000

export type BlackoutVerifierOptions = Readonly<{
  api: Pick<KubeApi, 'request'>
  namespace: string
  journals: Pick<JournalCache, 'list' | 'lastStopMs'>
  getLeaderGap(): LeaderGap | undefined
  clock: Clock
}>

/** Holds back each journal that reports a blackout, until blackout.ts has confirmed or refuted that report. */
export class BlackoutVerifier {
  readonly #options: BlackoutVerifierOptions
  /** Since when each journal has been held back, by its ID. */
  #heldMs = new Map<string, number>()
  #nextListMs = 0

  constructor(options: BlackoutVerifierOptions) {
    this.#options = options
  }

  /** Returns the journals that can be merged now. Only a confirmed blackout in them has `startEstimate`. Throws KubeError. */
  async listMergeable({ cursors, since }: IncidentHistory): Promise<IncidentJournal[]> {
    const { api, namespace, journals, getLeaderGap, clock } = this.#options
    const nowMs = clock.monotonicMs()

    const all = journals.list()
    const claims = all.flatMap((journal) => findNewBlackout(journal, cursors[journal.id]) ?? [])
    const mergeable = all.filter((journal) => !claims.some((claim) => claim.journal === journal))
    this.#heldMs = new Map(claims.map(({ journal: { id } }) => [id, this.#heldMs.get(id) ?? nowMs]))
    if (claims.length === 0 || nowMs < this.#nextListMs) return mergeable

    const pods = await listObjects(api, PODS, { namespace, labelSelector: OWN_SPEAKER_LABEL_SELECTOR })
    const sinceMs = since === null ? clock.wallMs() : Date.parse(since)
    const evidence = { pods, leaderGap: getLeaderGap(), lastStopMs: journals.lastStopMs, sinceMs }

    for (const { journal, index, blackout } of claims) {
      const verdict = judgeBlackout(blackout.incident, evidence)
      const isUndecided = verdict === 'doubted' && nowMs - (this.#heldMs.get(journal.id) ?? nowMs) < MAX_DOUBT_MS

      if (isUndecided) this.#nextListMs = nowMs + LIST_INTERVAL_MS
      else if (typeof verdict === 'string') mergeable.push(journal)
      else mergeable.push({ ...journal, reports: journal.reports.with(index, { ...blackout, incident: verdict }) })
    }
    return mergeable
  }
}

function findNewBlackout(journal: IncidentJournal, cursor = 0) {
  const index = journal.reports.findIndex(({ incident }) => asRecord(incident)['cause'] === BLACKOUT)
  const { number = 0, incident: raw } = journal.reports[index] ?? {}
  const incident = number > cursor ? parseOrNull(Incident, raw) : null
  return incident && { journal, index, blackout: { number, incident } }
}
