// SPDX-License-Identifier: Apache-2.0
/** A simulated cluster whose speakers keep journals, and a controller's history writer that merges them. */
import assert from 'node:assert/strict'
import { HistoryWriter, type HistoryWriterOptions } from '../../../src/controller/history/history-writer.ts'
import { JournalCache } from '../../../src/controller/history/journal-cache.ts'
import { type IncidentHistory, parseHistory } from '../../../src/findings/incident-history.ts'
import type { KubeRequest } from '../../../src/kube/api.ts'
import type { Clock } from '../../../src/lib/clock.ts'
import type { ObjectWatchEvent } from '../../../src/lib/kube-object.ts'
import { createLog } from '../../../src/lib/log.ts'
import { getNestedField } from '../../../src/lib/unstructured.ts'
import { IncidentRecorder } from '../../../src/speaker/history/incident-recorder.ts'
import { createApiError } from './scripted-api.ts'
import { SimSpeakerCluster, type SpeakerNodeSettings } from './speaker-cluster.ts'
import type { SimSpeakerNode } from './speaker-node.ts'

/** Builds the watch event with which a speaker's journal reaches the controller. */
export function buildJournalEvent(node: string, journal: string | undefined): ObjectWatchEvent {
  const metadata = { name: `speaker-${node}`, namespace: 'metallb-system', labels: {}, annotations: {} }
  const object = { apiVersion: 'metallb.io/v1beta1', kind: 'ConfigurationState', metadata, status: { journal } }
  return { type: 'applied', object }
}

/** The ConfigMap of the history in an API server, and the controllers that write it. */
export class HistoryStore {
  readonly journals: JournalCache
  readonly logLines: string[] = []
  data: Record<string, string> | undefined
  writeCount = 0
  isAvailable = true
  pods: readonly unknown[] = []
  podListCount = 0
  readonly #clock: Clock
  #term = new AbortController()

  constructor(clock: Clock) {
    this.#clock = clock
    this.journals = new JournalCache(clock)
  }

  /** Ends the current term, and lets a new controller lead. */
  lead(options: Partial<HistoryWriterOptions> = {}): HistoryWriter {
    this.resign()
    this.#term = new AbortController()

    const writer = new HistoryWriter({
      api: { request: (request) => this.#respond(request) },
      namespace: 'metallb-system',
      journals: this.journals,
      getRecoveryView: () => null,
      getLeaderGap: () => undefined,
      marksDeadNodePods: false,
      mayWrite: () => true,
      clock: this.#clock,
      log: createLog('info', (line) => this.logLines.push(line)),
      ...options,
    })
    writer.lead(this.#term.signal)
    return writer
  }

  resign(): void {
    this.#term.abort()
  }

  read(): IncidentHistory {
    const parsed = parseHistory(this.data)
    assert.ok(parsed.ok && parsed.damagedLines === 0)
    return parsed.history
  }

  async #respond({ method, path, body }: KubeRequest): Promise<unknown> {
    if (!this.isAvailable) throw createApiError('unavailable')

    if (path.endsWith('/pods')) {
      this.podListCount++
      return { items: this.pods }
    }

    if (method === 'PATCH') {
      this.data = Object(getNestedField(body, 'data'))
      this.writeCount++
    }
    if (!this.data) throw createApiError('notFound')
    return { metadata: { resourceVersion: String(this.writeCount) }, data: this.data }
  }
}

export class HistoryCluster extends SimSpeakerCluster {
  readonly store = new HistoryStore(this.clock)
  journalWriteCount = 0
  /** Whether the speakers that are added from now on replace a running one in a handover. */
  hasHandover = false

  override async addSpeaker(number: number, settings?: SpeakerNodeSettings): Promise<SimSpeakerNode> {
    const node = await super.addSpeaker(number, settings)
    const { name, clock, membership, speaker } = node

    const publish = (journal: string | undefined) => {
      this.journalWriteCount++
      this.store.journals.onEvent(buildJournalEvent(name, journal))
    }
    speaker.observe(
      new IncidentRecorder({
        node: name,
        clock,
        membership,
        services: speaker.services,
        publish,
        isApiUnavailable: () => false,
        hasTakenOver: this.hasHandover,
      }),
    )
    return node
  }
}
