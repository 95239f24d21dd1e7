// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the journal in which a speaker tells the controller what it has seen of incidents. It is stored as JSON in
 * `status.journal` of the speaker's ConfigurationState.
 */
import * as v from 'valibot'
import { boundedList, Count, parseOrNull, RawValue, Strings } from '../model/schema.ts'
import { parseJson } from './incident-history.ts'

export const MAX_JOURNAL_REPORTS = 200
/** Leaves room for the list `open`, within the CRD's limit of the field. */
export const MAX_JOURNAL_REPORT_CHARS = 300_000

const IncidentJournal = v.object({
  /** Identifies the speaker's process. */
  id: v.pipe(v.string(), v.regex(/^[\da-f]{8}$/)),
  /** The number of the latest report, even if that is no longer listed. */
  count: Count,
  /** The `witness` of each incident that this speaker still follows. */
  open: Strings,
  /**
   * A report never changes. It is an `Incident` with only those Services about which it has news. The controller parses
   * it when it merges it.
   */
  reports: boundedList(v.object({ number: Count, incident: RawValue }), MAX_JOURNAL_REPORTS),
})
export type IncidentJournal = Readonly<v.InferOutput<typeof IncidentJournal>>

/** Returns the journal in a text, or null if the text is none. */
export function parseJournal(text: string): IncidentJournal | null {
  return parseOrNull(IncidentJournal, parseJson(text))
}
