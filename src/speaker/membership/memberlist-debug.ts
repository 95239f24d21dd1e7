// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `speaker --memberlist-debug`, which prints the members and address leaders known to the speaker on this
 * machine.
 */
import { OperationalError } from '../../lib/errors.ts'
import { writeTerminalSafeOutput } from '../../lib/terminal-escape.ts'
import { createTableFormatter, type TableRow } from '../../lib/text-table.ts'
import { tryParseJson } from '../../lib/unstructured.ts'
import { compareIp, parseIp } from '../../net/ip.ts'
import { queryLocalDaemon } from '../../server/admin-socket-client.ts'

/** Node names and addresses are ASCII, so the speaker needs no library for display widths. */
const { formatTableSection } = createTableFormatter((text) => text.length)

export type MemberRow = Readonly<{
  name: string
  address: string
  port: number
  state: string
  incarnation: number
  /** `metallb-ts` and its version, or `memberlist` for another implementation, such as MetalLB's speaker. */
  speaker: string
  /** State of the local BFD session with the member (`up`, `down` or `off`), or '' if no session is expected. */
  bfd: string
}>

/** The Layer 2 leader of one Service address. `leader` is null if no node announces the address. */
type AddressLeaderRow = Readonly<{ ip: string; service: string; leader: string | null }>

/** Response of the speaker's `members` admin API endpoint. */
export type MembersResponse = Readonly<{
  /** Whether the memberlist is enabled. If it is not, `members` lists the Nodes with state `-`. */
  memberlistEnabled: boolean
  /** The memberlist settings formatted for display, or null if the memberlist is disabled. */
  settings: Readonly<Record<string, unknown>> | null
  members: readonly MemberRow[]
  /** The members that take part in elections as seen from this node. Speakers that are still starting are excluded. */
  announcing?: readonly string[]
  leaders: readonly AddressLeaderRow[]
}>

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

  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the speaker in this container is the same program
  write(formatMemberTables(response as MembersResponse))
}

/** Writes text to stdout, and exits without an error if the reader closes the pipe early (`| head`). */
function writeToStdout(text: string): void {
  process.stdout.on('error', () => process.exit())
  writeTerminalSafeOutput(text)
}

/** Formats a `members` response as tables. */
export function formatMemberTables(response: MembersResponse): string {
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
