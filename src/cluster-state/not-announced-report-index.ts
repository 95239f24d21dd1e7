// SPDX-License-Identifier: Apache-2.0
/** Merges the speakers' `ConfigurationState.status.notAnnounced` lists into a single index for the controller. */

import { isDeepStrictEqual } from 'node:util'
import * as v from 'valibot'
import { type NotAnnouncedEntry, parseNotAnnouncedStatus } from '../findings/not-announced-report.ts'
import type { ObjectWatchEvent } from '../lib/kube-object.ts'
import type { ConfigurationStateStatus } from '../model/resources.generated.ts'
import { type EntriesOf, lenientObject, RawList } from '../model/schema.ts'

/**
 * Maximum total size of the lists that the controller caches from the speakers' ConfigurationStates, five times what
 * 10,000 Services need. Further reports are ignored, because a compromised speaker can create objects with arbitrary
 * names.
 */
export const MAX_CACHED_SPEAKER_REPORT_CHARS = 2_000_000

const StatusFields = lenientObject({ notAnnounced: RawList } satisfies EntriesOf<ConfigurationStateStatus>)

type Options = Readonly<{
  namespace: string
  /**
   * Returns whether the node's speaker is alive. Reports of dead speakers are ignored, because they cannot be
   * retracted.
   */
  isLive(node: string): boolean
  /** Called when a speaker changes or removes its report about the Service `name`. */
  onChange(name: string): void
}>

/** Indexes the reasons that the speakers report for not announcing a Service, by Service key. */
export class NotAnnouncedReportIndex {
  readonly #options: Options
  /**
   * Non-empty reports keyed by node, ordered from least to most recently written. `text` is the report as JSON, which
   * serves to detect a change and to measure its size.
   */
  readonly #reports = new Map<string, Readonly<{ text: string; values: ReadonlyMap<string, NotAnnouncedEntry> }>>()
  #totalChars = 0

  constructor(options: Options) {
    this.#options = options
  }

  /** Handles a watch event. Ignores all objects except the ConfigurationStates of speakers. */
  onEvent({ type, object }: ObjectWatchEvent): void {
    const { namespace, onChange } = this.#options
    if (object.kind !== 'ConfigurationState' || object.metadata.namespace !== namespace) return
    const node = /^speaker-(.+)/.exec(object.metadata.name)?.[1]
    if (node === undefined) return

    const groups = type === 'applied' ? v.parse(StatusFields, object['status']).notAnnounced : []
    const text = groups.length === 0 ? '' : JSON.stringify(groups)
    const before = this.#reports.get(node)
    if (text === (before?.text ?? '')) return

    // The old report is deleted first, so that the new one moves to the end of the Map as the most recent.
    this.#reports.delete(node)
    this.#totalChars -= before?.text.length ?? 0
    const fitsIntoCache = this.#totalChars + text.length <= MAX_CACHED_SPEAKER_REPORT_CHARS
    const values = parseNotAnnouncedStatus(fitsIntoCache ? groups : [])
    if (values.size > 0) {
      this.#reports.set(node, { text, values })
      this.#totalChars += text.length
    }

    const services = new Set([...(before?.values.keys() ?? []), ...values.keys()])
    for (const name of services) {
      if (!isDeepStrictEqual(before?.values.get(name), values.get(name))) onChange(name)
    }
  }

  /** Returns the most recent report about the Service `name` from a live speaker whose node satisfies `isRunning`. */
  get(name: string, isRunning: (node: string) => boolean = () => true): NotAnnouncedEntry | undefined {
    let found: NotAnnouncedEntry | undefined
    for (const [node, { values }] of this.#reports) {
      if (values.has(name) && this.#options.isLive(node) && isRunning(node)) found = values.get(name)
    }
    return found
  }
}
