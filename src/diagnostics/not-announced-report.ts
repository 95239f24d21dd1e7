// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads `ConfigurationState.status.notAnnounced`, in which a speaker reports why no node announces a Service.
 * The message has the placeholders `<service>` and `<address>`, so that thousands of Services can share one entry.
 */

import * as v from 'valibot'
import { groupNamesByValue, parseNameGroups, sanitizeStatusMessage } from '../lib/group-names-by-value.ts'
import { type StatusField } from '../model/configuration-state.ts'
import { needsAnnouncePermit } from '../model/fleet-annotations.ts'
import { boundedText, type EntriesOf, parseOrNull, RawText } from '../model/schema.ts'
import type { SpeakerCachedService } from '../model/service.ts'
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

type ServiceIdentity = Pick<SpeakerCachedService, 'key' | 'ingress'>

/**
 * The reason why Services are not announced, as in an entry of a speaker's `status.notAnnounced` but without the list
 * of Services. `node` is the first node that the reason applies to.
 */
export type NotAnnouncedEntry = Readonly<{ reason: NotAnnouncedStatus['reason']; message: string; node?: string }>

/**
 * Converts the reason why a Service is not announced to a `status.notAnnounced` entry, with placeholders for the
 * Service's name and address.
 */
export function toNotAnnouncedEntry(
  { reason, message, nodes: [node] = [] }: NotAnnouncedStatus,
  service: ServiceIdentity,
): NotAnnouncedEntry {
  const template = message.replaceAll(service.key, '<service>').replaceAll(getFirstAddress(service), '<address>')
  const entry = { reason, message: sanitizeStatusMessage(template) }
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
export function parseNotAnnouncedStatus(groups: readonly unknown[]): ReadonlyMap<string, NotAnnouncedEntry> {
  return parseNameGroups(groups, NAMES_FIELD, (group) => parseOrNull(Entry, group))
}

/**
 * Substitutes a Service's name and address into a `status.notAnnounced` entry. Returns null if there is no entry, or if
 * a well-behaved speaker would never report its reason for this Service.
 */
export function expandNotAnnouncedEntry(
  entry: NotAnnouncedEntry | undefined,
  service: SpeakerCachedService,
): NotAnnouncedStatus | null {
  if (!entry || (isIntentionallyNotAnnounced(entry.reason) && !needsAnnouncePermit(service))) return null
  const { reason, node } = entry
  const values = { '<service>': service.key, '<address>': getFirstAddress(service) }
  const message = entry.message.replaceAll(
    /<service>|<address>/g,
    (placeholder) => values[placeholder === '<service>' ? placeholder : '<address>'],
  )
  return { reason, message, ...(node !== undefined && { nodes: [node] }) }
}

function getFirstAddress({ ingress }: ServiceIdentity): string {
  return ingress[0]?.ip || '<address>'
}
