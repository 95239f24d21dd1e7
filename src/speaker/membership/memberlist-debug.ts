// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `speaker --memberlist-debug`, which prints the members and address leaders known to the speaker on this
 * machine.
 */
import { OperationalError } from '../../lib/errors.ts'
import { writeTerminalSafeOutput } from '../../lib/terminal-escape.ts'
import { createTableFormatter, type TableRow } from '../../lib/text-table.ts'
import { getNestedField, getNestedList, getNestedString, isRecord, tryParseJson } from '../../lib/unstructured.ts'
import { compareIp, parseIp } from '../../net/ip.ts'
import { queryLocalDaemon } from '../../server/admin-socket-client.ts'

/** Node names and addresses are ASCII, so the speaker needs no library for display widths. */
const { formatTableSection } = createTableFormatter((text) => text.length)

/** Response of the speaker's `members` admin API endpoint. */
export type MembersResponse = Readonly<{
  /** Whether the memberlist is enabled. If it is not, `members` lists the Nodes with state `-`. */
  memberlistEnabled: boolean
  /** The memberlist settings formatted for display, or null if the memberlist is disabled. */
  settings: Readonly<Record<string, string | number>> | null
  members: readonly MemberRow[] | Generator<MemberRow>
  /** The members that take part in elections as seen from this node. Speakers that are still starting are excluded. */
  announcing?: readonly string[]
  leaders: readonly AddressLeaderRow[] | Generator<AddressLeaderRow>
}>

export type MemberRow = Readonly<{
  name: string
  address: string
  port: number
  state: string
  incarnation: number
  /** `metallb-ts` and its version, or `memberlist` for another implementation, such as MetalLB's speaker. */
  speaker: string
  /** State of the local BFD session with the member, or '' if no session is expected. */
  bfd: 'up' | 'down' | 'off' | ''
}>

/** The Layer 2 leader of one Service address. `leader` is null if no node announces the address. */
export type AddressLeaderRow = Readonly<{ ip: string; service: string; leader: string | null }>

/**
 * Queries the local speaker and prints its members and address leaders. Throws OperationalError `noDaemon` if no
 * speaker responds, and `refused` if the response is invalid.
 */
export async function printMembers(
  daemon: Readonly<{ component: string; runDirectory: string }>,
  write: (text: string) => void = writeToStdout,
): Promise<void> {
  const response = tryParseJson(await queryLocalDaemon(daemon, 'members'))
  if (response === undefined)
    throw new OperationalError({ code: 'refused' }, 'the response of the speaker is not valid JSON')
  write(formatMemberTables(response))
}

/** Writes text to stdout, and exits without an error if the reader closes the pipe early (`| head`). */
function writeToStdout(text: string): void {
  process.stdout.on('error', () => process.exit())
  writeTerminalSafeOutput(text)
}

/** Formats a `members` response as tables. Fields that a speaker of another version does not send are left empty. */
export function formatMemberTables(response: unknown): string {
  const members = getNestedList(response, 'members').map(formatMemberRow)
  const leaders = getNestedList(response, 'leaders').toSorted(compareByAddress).map(formatLeaderRow)
  return [
    formatSettingsSection(response),
    formatTableSection(
      'MEMBERS',
      ['NAME', 'ADDRESS', 'STATE', 'INCARNATION', 'BFD', 'SPEAKER'],
      members.toSorted(compareByName),
    ),
    formatTableSection('LEADERS', ['ADDRESS', 'SERVICE', 'LEADER'], leaders),
  ].join('')
}

function formatSettingsSection(response: unknown): string {
  if (getNestedField(response, 'memberlistEnabled') !== true)
    return 'The memberlist is disabled: all nodes are assumed to run a speaker.\n\n'
  const settings = getNestedField(response, 'settings')
  if (!isRecord(settings)) return ''
  return formatTableSection(
    'SETTINGS',
    ['NAME', 'VALUE'],
    Object.entries(settings).map(([name, value]) => [name, String(value)]),
  )
}

function formatMemberRow(member: unknown): TableRow {
  const [address, port] = [getNestedString(member, 'address'), formatNumberField(member, 'port')]
  const host = address.includes(':') && port !== '' ? `[${address}]` : address
  const endpoint = [host, port].filter((part) => part !== '').join(':')
  const columns = ['bfd', 'speaker'].map((field) => getNestedString(member, field))
  return [
    getNestedString(member, 'name'),
    endpoint,
    getNestedString(member, 'state'),
    formatNumberField(member, 'incarnation'),
    ...columns,
  ]
}

function formatLeaderRow(leader: unknown): TableRow {
  return [
    getNestedString(leader, 'ip'),
    getNestedString(leader, 'service'),
    getNestedString(leader, 'leader') || '<none>',
  ]
}

/** Formats a numeric field. Returns '' if it is missing or 0, which means not applicable. */
function formatNumberField(value: unknown, field: string): string {
  const found = getNestedField(value, field)
  return typeof found === 'number' && found !== 0 ? String(found) : ''
}

function compareByName([a = '']: TableRow, [b = '']: TableRow): number {
  return a < b ? -1 : 1
}

function compareByAddress(a: unknown, b: unknown): number {
  const [first, second] = [parseIp(getNestedString(a, 'ip')), parseIp(getNestedString(b, 'ip'))]
  if (!first || !second) return first ? -1 : 1
  return compareIp(first, second) || (getNestedString(a, 'service') < getNestedString(b, 'service') ? -1 : 1)
}
