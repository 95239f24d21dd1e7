// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads `ConfigurationState.status.notAnnounced`, in which a speaker reports why no node announces a Service.
 * The message has the placeholders `<service>` and `<address>`, so that thousands of Services can share one entry.
 */
import { groupNames, parseNameGroups, sanitizeMessage } from '../lib/name-groups.ts'
import { type Fields, textAt } from '../lib/unchecked.ts'
import { needsPermit } from '../model/fleet.ts'
import type { AnnouncedService } from '../model/service.ts'
import { SILENCE_REASONS } from '../plan/silence.ts'
import { isIntended, type Unannounced } from '../plan/unannounced.ts'

/** Those that speakers give. Only the leader may say `speakersForbidden`, whose command makes a namespace privileged. */
const REASONS = [...SILENCE_REASONS, 'speakerSilent'] as const
/** The node name becomes an argument of a suggested command, so it must not be a flag or contain shell syntax. */
const NODE_NAME = /^\w[\w.-]{0,252}$/

type Named = Pick<AnnouncedService, 'key' | 'ingress'>

/** An entry of `status.notAnnounced` without its Services. `node` is the first node that the reason is about. */
export type NotAnnouncedEntry = Readonly<{ reason: Unannounced['reason']; message: string; node?: string }>

/** Returns the entry for a Service, with placeholders for its name and address. */
export function toNotAnnouncedEntry(
  { reason, message, nodes: [node] = [] }: Unannounced,
  service: Named,
): NotAnnouncedEntry {
  const template = message.replaceAll(service.key, '<service>').replaceAll(addressOf(service), '<address>')
  return { reason, message: sanitizeMessage(template), ...(node !== undefined && { node }) }
}

/** Builds `status.notAnnounced` from the entries by Service. */
export function buildNotAnnounced(entries: ReadonlyMap<string, NotAnnouncedEntry>): readonly Fields[] {
  return groupNames(entries, 'services')
}

/** Returns the entries by Service from an untrusted `status.notAnnounced`. Skips reasons that no speaker gives. */
export function parseNotAnnounced(groups: readonly unknown[]): ReadonlyMap<string, NotAnnouncedEntry> {
  return parseNameGroups(groups, 'services', (group) => {
    const reason = REASONS.find((one) => one === textAt(group, 'reason'))
    const [message, node] = [sanitizeMessage(textAt(group, 'message')), textAt(group, 'node')]
    return reason ? { reason, message, ...(NODE_NAME.test(node) && { node }) } : null
  })
}

/** Fills in the placeholders of an entry. Returns null without an entry, or if no honest speaker gives its reason for this Service. */
export function readSilence(entry: NotAnnouncedEntry | undefined, service: AnnouncedService): Unannounced | null {
  if (!entry || (isIntended(entry.reason) && !needsPermit(service))) return null
  const { reason, node } = entry
  const words = { '<service>': service.key, '<address>': addressOf(service) }
  const message = entry.message.replaceAll(
    /<service>|<address>/g,
    (word) => words[word === '<service>' ? word : '<address>'],
  )
  return { reason, message, ...(node !== undefined && { nodes: [node] }) }
}

function addressOf({ ingress }: Named): string {
  return ingress[0]?.ip || '<address>'
}
