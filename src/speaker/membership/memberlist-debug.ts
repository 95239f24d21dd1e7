// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `speaker --memberlist-debug`, which prints the members and address leaders known to the speaker on this
 * machine.
 */
import * as v from 'valibot'
import { OperationalError } from '../../lib/errors.ts'
import { writeTerminalSafeOutput } from '../../lib/terminal-escape.ts'
import { createTableFormatter, type TableRow } from '../../lib/text-table.ts'
import { isRecord, tryParseJson } from '../../lib/unstructured.ts'
import { boundedList, Flag, lenientObject, orElse, parsedBy, RawText } from '../../model/schema.ts'
import { compareIp, parseIp } from '../../net/ip.ts'
import { queryLocalDaemon } from '../../server/admin-socket-client.ts'

/** Node names and addresses are ASCII, so the speaker needs no library for display widths. */
const { formatTableSection } = createTableFormatter((text) => text.length)

const Member = lenientObject({
  name: RawText,
  address: RawText,
  port: orElse(v.number(), 0),
  state: RawText,
  incarnation: orElse(v.number(), 0),
  /** `metallb-ts` and its version, or `memberlist` for another implementation, such as MetalLB's speaker. */
  speaker: RawText,
  /** State of the local BFD session with the member (`up`, `down` or `off`), or '' if no session is expected. */
  bfd: RawText,
})
export type MemberRow = Readonly<v.InferOutput<typeof Member>>

/** The Layer 2 leader of one Service address. `leader` is null if no node announces the address. */
const AddressLeader = lenientObject({ ip: RawText, service: RawText, leader: v.optional(v.nullable(RawText), null) })
export type AddressLeaderRow = Readonly<v.InferOutput<typeof AddressLeader>>

/** Response of the speaker's `members` admin API endpoint. Parsing never fails, because each field has a fallback. */
const MembersSchema = lenientObject({
  /** Whether the memberlist is enabled. If it is not, `members` lists the Nodes with state `-`. */
  memberlistEnabled: Flag,
  /** The memberlist settings formatted for display, or null if the memberlist is disabled. */
  settings: parsedBy((value) => (isRecord(value) ? value : null)),
  members: boundedList(Member, Infinity),
  /** The members that take part in elections as seen from this node. Speakers that are still starting are excluded. */
  announcing: v.exactOptional(boundedList(RawText, Infinity)),
  leaders: boundedList(AddressLeader, Infinity),
})
export type MembersResponse = Readonly<v.InferOutput<typeof MembersSchema>>

/**
 * Queries the local speaker and prints its members and address leaders. Throws OperationalError `noDaemon` if no
 * speaker responds, and `refused` if the response is invalid.
 */
export async function printMembers(
  daemon: Readonly<{ component: string; runDirectory: string }>,
  write: (text: string) => void = writeToStdout,
): Promise<void> {
  const response = tryParseJson(await queryLocalDaemon(daemon, 'members'))
  if (response === undefined) {
    throw new OperationalError({ code: 'refused' }, 'the response of the speaker is not valid JSON')
  }

  write(formatMemberTables(response))
}

/** Writes text to stdout, and exits without an error if the reader closes the pipe early (`| head`). */
function writeToStdout(text: string): void {
  process.stdout.on('error', () => process.exit())
  writeTerminalSafeOutput(text)
}

/** Formats a `members` response as tables. Fields that a speaker of another version does not send are left empty. */
export function formatMemberTables(json: unknown): string {
  const response = v.parse(MembersSchema, json)

  const members = response.members.map(formatMemberRow).toSorted(compareByName)
  const leaders = response.leaders
    .toSorted(compareByAddress)
    .map(({ ip, service, leader }) => [ip, service, leader || '<none>'])

  return [
    formatSettingsSection(response),
    formatTableSection('MEMBERS', ['NAME', 'ADDRESS', 'STATE', 'INCARNATION', 'BFD', 'SPEAKER'], members),
    formatTableSection('LEADERS', ['ADDRESS', 'SERVICE', 'LEADER'], leaders),
  ].join('')
}

function formatSettingsSection({ memberlistEnabled, settings }: MembersResponse): string {
  if (!memberlistEnabled) return 'The memberlist is disabled: all nodes are assumed to run a speaker.\n\n'
  if (!settings) return ''

  const rows = Object.entries(settings).map(([name, value]) => [name, String(value)])
  return formatTableSection('SETTINGS', ['NAME', 'VALUE'], rows)
}

function formatMemberRow({ name, address, port, state, incarnation, bfd, speaker }: MemberRow): TableRow {
  const host = address.includes(':') && port !== 0 ? `[${address}]` : address
  const endpoint = [host, formatNumber(port)].filter((part) => part !== '').join(':')
  return [name, endpoint, state, formatNumber(incarnation), bfd, speaker]
}

/** Returns '' for 0, which means missing or not applicable. */
function formatNumber(value: number): string {
  return value === 0 ? '' : String(value)
}

function compareByName([a = '']: TableRow, [b = '']: TableRow): number {
  return a < b ? -1 : 1
}

function compareByAddress(a: AddressLeaderRow, b: AddressLeaderRow): number {
  const first = parseIp(a.ip)
  const second = parseIp(b.ip)
  if (!first || !second) return first ? -1 : 1

  return compareIp(first, second) || (a.service < b.service ? -1 : 1)
}
