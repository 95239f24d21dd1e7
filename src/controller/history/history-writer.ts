// SPDX-License-Identifier: Apache-2.0
/** Keeps the history of incidents in its ConfigMap while this controller leads. */
import { setImmediate as nextTick } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { ConfigMapPublisher } from '../../daemon/configmap-publisher.ts'
import { Job } from '../../daemon/job.ts'
import {
  countRecentNodeLosses,
  encodeHistory,
  HISTORY_CONFIG_MAP,
  type IncidentHistory,
  parseHistory,
} from '../../findings/incident-history.ts'
import { CONFIG_MAPS } from '../../kube/api-resources.ts'
import { getObject } from '../../kube/objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { runTimeSlice } from '../../lib/steps.ts'
import { BlackoutVerifier, type BlackoutVerifierOptions } from './blackout-verifier.ts'
import { boundHistory, expireIncidents } from './bound-history.ts'
import { countUnread, hasNewReports, mergeJournals } from './merge-reports.ts'
import { OrphanCloser, type RecoveryView } from './orphan-closer.ts'

/** The interval at which the caches are checked for news, which costs no request. */
const CHECK_INTERVAL_MS = 2000
const RETRY_MS = 10_000
/** Each write replaces the whole object in etcd, so a large one is written less often. */
const MAX_BYTES_PER_MS = 25

export type HistoryWriterOptions = BlackoutVerifierOptions &
  Readonly<{
    /** Returns null while the controller does not know the cluster's state. */
    getRecoveryView(): RecoveryView | null
    marksDeadNodePods: boolean
    mayWrite(): boolean
    log: Log
  }>

type StoredHistory = Readonly<{ history: IncidentHistory; data: Record<string, string> }>

export class HistoryWriter {
  readonly #options: HistoryWriterOptions
  readonly #publisher: ConfigMapPublisher<Record<string, string>>
  readonly #orphans = new OrphanCloser()
  readonly #blackouts: BlackoutVerifier
  /** What the ConfigMap held when it was last read or written in this term. */
  #stored: StoredHistory | null = null
  #writtenBytes = 0

  constructor(options: HistoryWriterOptions) {
    this.#options = options
    this.#blackouts = new BlackoutVerifier(options)
    this.#publisher = new ConfigMapPublisher({
      ...options,
      name: HISTORY_CONFIG_MAP,
      fieldManager: 'metallb-controller',
      encode: (data) => ({ data }),
    })
  }

  /** Writes the history until `signal` ends the term. */
  lead(signal: AbortSignal): void {
    const { clock, log } = this.#options
    this.#stored = null

    new Job({
      name: 'writing the history of incidents',
      run: () => this.#sync(),
      periodMs: CHECK_INTERVAL_MS,
      minIntervalMs: () => this.#writtenBytes / MAX_BYTES_PER_MS,
      failureMessage: 'failed to write the history of incidents',
      retryMs: RETRY_MS,
      signal,
      clock,
      log,
    }).trigger()
  }

  /** Counts for each node how often it has stopped responding in the past hour. It is empty on a follower. */
  countRecentNodeLosses(): ReadonlyMap<string, number> {
    const { mayWrite, clock } = this.#options
    return countRecentNodeLosses((mayWrite() && this.#stored?.history.incidents) || [], clock.wallMs())
  }

  /** Writes the history if anything is new, and returns whether it has written. */
  async #sync(): Promise<boolean> {
    const { api, namespace, journals, marksDeadNodePods, clock } = this.#options
    const known = this.#stored?.history
    const isCurrent = known && !journals.list().some((journal) => hasNewReports(journal, known))
    if (isCurrent && this.#closeAndExpire(known) === known) return false

    // The object is read again, because a former leader or a user may have changed it.
    const object = await getObject(api, CONFIG_MAPS, { namespace, name: HISTORY_CONFIG_MAP })
    const stored = this.#parse(object?.data)
    const context = { nowMs: clock.wallMs(), marksDeadNodePods }
    const since = stored.since ?? new Date(context.nowMs).toISOString()

    const mergeable = await this.#blackouts.listMergeable(stored)
    const merged = await runInSlices(mergeJournals({ ...stored, since }, mergeable, context))
    const history = await runInSlices(boundHistory(this.#closeAndExpire(merged)))
    const data = encodeHistory(history)

    this.#publisher.stored = object?.data ?? null
    const isWritten = await this.#publisher.publish(data, object?.metadata?.resourceVersion)
    this.#stored = isDeepStrictEqual(this.#publisher.stored, data) ? { history, data } : null
    this.#writtenBytes = JSON.stringify(data).length
    return isWritten
  }

  /** Returns the history in the `data` of the ConfigMap. Throws if it has a later format, which must stay as it is. */
  #parse(data: StoredHistory['data'] | undefined): IncidentHistory {
    const { clock, log } = this.#options
    if (this.#stored && isDeepStrictEqual(data, this.#stored.data)) return this.#stored.history

    const parsed = parseHistory(data)
    if (!parsed.ok) {
      const advice = 'Upgrade again, or delete that ConfigMap to begin a new history'
      throw new OperationalError({ code: 'laterFormat' }, `${parsed.message}. ${advice}`)
    }

    const { history, damagedLines } = parsed
    if (damagedLines > 0) {
      log.warn(`dropping the damaged lines of ConfigMap ${HISTORY_CONFIG_MAP}`, { details: { damagedLines } })
    }
    return countUnread(history, damagedLines, clock.wallMs())
  }

  /** Returns the history as the passing of time leaves it, or `history` itself if that changes nothing. */
  #closeAndExpire(history: IncidentHistory): IncidentHistory {
    const nowMs = this.#options.clock.wallMs()
    const view = this.#options.getRecoveryView()
    return expireIncidents(view ? this.#orphans.close(history, view, nowMs) : history, nowMs)
  }
}

async function runInSlices<T>(steps: Generator<void, T>): Promise<T> {
  for (;;) {
    const step = runTimeSlice(steps)
    if (step.done) return step.value
    await nextTick()
  }
}
