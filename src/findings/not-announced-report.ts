// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads `ConfigurationState.status.notAnnounced`, in which a speaker reports why no node announces a
 * Service. The message has the placeholders `<service>` and `<address>`, so that thousands of Services can share one
 * entry.
 */

import * as v from 'valibot'
import { groupNamesByValue, parseNameGroups, sanitizeStatusMessage } from '../lib/group-names-by-value.ts'
import type { StatusField } from '../model/configuration-state.ts'
import { boundedText, type EntriesOf, parseOrNull, RawList, RawText } from '../model/schema.ts'
import type { SpeakerCachedService } from '../model/service/service.ts'
import { isIntentionallyNotAnnounced, type NotAnnouncedStatus } from '../plan/not-announced-reason.ts'
import { SKIP_REASONS } from '../plan/skip-reason.ts'

/**
 * The reasons that a speaker may report. Only the leading controller may report `speakersForbidden`, because its fix
 * command makes a namespace privileged.
 */
const SPEAKER_REASONS = [...SKIP_REASONS, 'noSpeakerOnEligibleNodes'] as const
/** The node name becomes an argument of a suggested command, so it must not be a flag or contain shell syntax. */
const NODE_NAME = /^\w[\w.-]{0,252}$/
const NAMES_FIELD = 'services'

const Entry = v.pipe(
  v.object({ reason: v.picklist(SPEAKER_REASONS), message: boundedText(), node: RawText } satisfies EntriesOf<
    StatusField<'notAnnounced'>
  >),
  v.transform(({ node, ...entry }): NotAnnouncedEntry => (NODE_NAME.test(node) ? { ...entry, node } : entry)),
)

/**
 * The reason why Services are not announced, as in an entry of a speaker's `status.notAnnounced` but without the list
 * of Services. `node` is the first node that the reason applies to.
 */
export type NotAnnouncedEntry = Readonly<{ reason: NotAnnouncedStatus['reason']; message: string; node?: string }>

/**
 * The placeholders in the message of a `status.notAnnounced` entry. If a Service has them in its field `placeholders`,
 * the messages in its plans contain them instead of the Service's name and address.
 */
export const ENTRY_PLACEHOLDERS = { key: '<service>', ip: '<address>' } as const

/** Converts the reason why a Service with `ENTRY_PLACEHOLDERS` is not announced to a `status.notAnnounced` entry. */
export function toNotAnnouncedEntry({ reason, message, nodes }: NotAnnouncedStatus): NotAnnouncedEntry {
  const node = nodes?.[0]
  const entry = { reason, message: sanitizeStatusMessage(message) }
  return node === undefined ? entry : { ...entry, node }
}

/** Builds `status.notAnnounced` from entries keyed by Service, grouping Services with identical entries. */
export function buildNotAnnouncedStatus(entries: ReadonlyMap<string, NotAnnouncedEntry>) {
  return groupNamesByValue(entries, NAMES_FIELD)
}

/**
 * Parses a speaker's untrusted `status.notAnnounced` into the reason why each Service is not announced. Skips reasons
 * that speakers are not allowed to report.
 */
export function parseNotAnnouncedStatus(groups: unknown): ReadonlyMap<string, NotAnnouncedEntry> {
  return parseNameGroups(v.parse(RawList, groups), NAMES_FIELD, (group) => parseOrNull(Entry, group))
}

/**
 * Substitutes a Service's name and address into a `status.notAnnounced` entry. Returns null if there is no entry, or if
 * a well-behaved speaker would never report its reason.
 */
export function expandNotAnnouncedEntry(
  entry: NotAnnouncedEntry | undefined,
  service: SpeakerCachedService,
): NotAnnouncedStatus | null {
  if (!entry || isIntentionallyNotAnnounced(entry.reason)) return null
  const { reason, node } = entry
  const message = fillPlaceholders(entry, { key: service.key, ip: service.ingress[0]?.ip || ENTRY_PLACEHOLDERS.ip })
  return { reason, message, ...(node !== undefined && { nodes: [node] }) }
}

/** Returns the message of an entry with the given texts for the Service and its address. */
export function fillPlaceholders(
  { message }: NotAnnouncedEntry,
  { key, ip }: Readonly<{ key: string; ip: string }>,
): string {
  return message.replaceAll(/<service>|<address>/g, (found) => (found === ENTRY_PLACEHOLDERS.key ? key : ip))
}
