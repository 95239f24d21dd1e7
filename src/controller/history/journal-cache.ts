// SPDX-License-Identifier: Apache-2.0
import { type IncidentJournal, parseJournal } from '../../findings/incident-journal.ts'
import type { Clock } from '../../lib/clock.ts'
import type { ObjectWatchEvent } from '../../lib/kube-object.ts'
import { getCondition, parseConfigurationState, STOPPED_CONDITION } from '../../model/configuration-state.ts'

/** A compromised speaker can create objects with arbitrary names, so the cache is bounded. */
const MAX_CACHED_CHARS = 16_000_000
/** A journal is deleted with its speaker's Pod. It stays in the cache for this long, so that a leader can still merge it. */
const GONE_JOURNAL_MS = 600_000

type Entry = { readonly node: string; readonly journal: IncidentJournal; readonly chars: number; goneMs?: number }

/** Keeps the journals in the speakers' ConfigurationStates. Every replica does, because it may have to lead. */
export class JournalCache {
  readonly #clock: Clock
  /** By the journal's ID, with the one that was written last at the end. */
  readonly #entries = new Map<string, Entry>()
  readonly #currentByNode = new Map<string, Entry>()
  #chars = 0
  #lastStopMs: number | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  onEvent({ type, object }: ObjectWatchEvent): void {
    if (object.kind !== 'ConfigurationState') return

    const state = parseConfigurationState(object)
    const { node, status, hasStopped } = state
    if (node !== '' && (hasStopped || type !== 'applied')) {
      const stopMs = Date.parse(getCondition(state, STOPPED_CONDITION.type).lastTransitionTime) || this.#clock.wallMs()
      this.#lastStopMs = Math.max(this.#lastStopMs ?? 0, stopMs)
    }

    const previous = this.#currentByNode.get(node)
    if (previous) previous.goneMs = this.#clock.monotonicMs()
    this.#currentByNode.delete(node)

    const text = type === 'applied' && typeof status.journal === 'string' ? status.journal : ''
    const journal = node === '' || text === '' ? null : parseJournal(text)
    if (journal) this.#add({ node, journal, chars: text.length })

    for (const [id, { goneMs = Number.POSITIVE_INFINITY }] of this.#entries) {
      const hasExpired = this.#clock.monotonicMs() - goneMs > GONE_JOURNAL_MS
      if (hasExpired || this.#chars > MAX_CACHED_CHARS) this.#delete(id)
    }
  }

  /** When a speaker last stopped or lost its ConfigurationState, in milliseconds since the epoch. */
  get lastStopMs(): number | undefined {
    return this.#lastStopMs
  }

  list(): readonly IncidentJournal[] {
    return Array.from(this.#entries.values(), ({ journal }) => journal)
  }

  /** Returns the `witness` of each incident that a speaker on one of the accepted nodes still follows. */
  listFollowed(acceptsNode: (node: string) => boolean): ReadonlySet<string> {
    return new Set(this.#currentByNode.values().flatMap(({ node, journal }) => (acceptsNode(node) ? journal.open : [])))
  }

  #add(entry: Entry): void {
    this.#delete(entry.journal.id)
    this.#entries.set(entry.journal.id, entry)
    this.#currentByNode.set(entry.node, entry)
    this.#chars += entry.chars
  }

  #delete(id: string): void {
    const entry = this.#entries.get(id)
    if (!entry) return

    this.#entries.delete(id)
    this.#chars -= entry.chars
    if (this.#currentByNode.get(entry.node) === entry) this.#currentByNode.delete(entry.node)
  }
}
