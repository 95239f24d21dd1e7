// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `speaker --memberlist-debug`, which prints the members and address leaders known to the speaker on this
 * machine.
 */
import { Fault } from '../../../lib/fault.ts'
import { compareIp, parseIp } from '../../../lib/ip.ts'
import { writeText } from '../../../lib/output.ts'
import { fieldAt, isRecord, listAt, parsedJson, textAt } from '../../../lib/unchecked.ts'
import { type Row, section } from '../../daemon/text-table.ts'
import { askLocal } from '../../listeners/ask-local.ts'

/** Response of the speaker's `members` admin API endpoint. */
export type MembersDocument = Readonly<{
  /** Whether the memberlist is enabled. If it is not, `members` lists the Nodes with state `-`. */
  ring: boolean
  /** The memberlist settings formatted for display, or null if the memberlist is disabled. */
  settings: Readonly<Record<string, string | number>> | null
  members: readonly MemberRow[] | Generator<MemberRow>
  /** The members that take part in elections as seen from this node. Speakers that are still starting are excluded. */
  announcing?: readonly string[]
  leaders: readonly LeaderRow[] | Generator<LeaderRow>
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
  watch: 'up' | 'down' | 'off' | ''
}>

/** The Layer 2 leader of one Service address. `leader` is null if no node announces the address. */
export type LeaderRow = Readonly<{ ip: string; service: string; leader: string | null }>

/**
 * Queries the local speaker and prints its members and address leaders. Throws OperationalError `noDaemon` if no
 * speaker responds, and `refused` if the response is invalid.
 */
export async function printMembers(
  daemon: Readonly<{ program: string; runDirectory: string }>,
  write: (text: string) => void = toStdout,
): Promise<void> {
  const document = parsedJson(await askLocal(daemon, 'members'))
  if (document === undefined) throw new Fault({ code: 'refused' }, 'what the speaker answers is no JSON')
  write(membersText(document))
}

/** Writes text to stdout, and exits without an error if the reader closes the pipe early (`| head`). */
function toStdout(text: string): void {
  process.stdout.on('error', () => process.exit())
  writeText(text)
}

/** Formats a `members` response as tables. Fields that a speaker of another version does not send are left empty. */
export function membersText(document: unknown): string {
  const members = listAt(document, 'members').map(memberRow)
  const leaders = listAt(document, 'leaders').toSorted(byAddress).map(leaderRow)
  return [
    headOf(document),
    section('MEMBERS', ['NAME', 'ADDRESS', 'STATE', 'INCARNATION', 'WATCH', 'SPEAKER'], members.toSorted(byFirst)),
    section('LEADERS', ['ADDRESS', 'SERVICE', 'LEADER'], leaders),
  ].join('')
}

function headOf(document: unknown): string {
  if (fieldAt(document, 'ring') !== true) return 'There is no member list: all nodes are assumed to run a speaker.\n\n'
  const settings = fieldAt(document, 'settings')
  if (!isRecord(settings)) return ''
  return section(
    'SETTINGS',
    ['NAME', 'VALUE'],
    Object.entries(settings).map(([name, value]) => [name, String(value)]),
  )
}

function memberRow(member: unknown): Row {
  const [address, port] = [textAt(member, 'address'), numberAt(member, 'port')]
  const shown = address.includes(':') && port !== '' ? `[${address}]` : address
  const place = [shown, port].filter((part) => part !== '').join(':')
  const words = ['watch', 'speaker'].map((field) => textAt(member, field))
  return [textAt(member, 'name'), place, textAt(member, 'state'), numberAt(member, 'incarnation'), ...words]
}

function leaderRow(one: unknown): Row {
  return [textAt(one, 'ip'), textAt(one, 'service'), textAt(one, 'leader') || 'nobody']
}

/** Formats a numeric field. Returns '' if it is missing or 0, which means not applicable. */
function numberAt(value: unknown, field: string): string {
  const found = fieldAt(value, field)
  return typeof found === 'number' && found !== 0 ? String(found) : ''
}

function byFirst([a = '']: Row, [b = '']: Row): number {
  return a < b ? -1 : 1
}

function byAddress(a: unknown, b: unknown): number {
  const [first, second] = [parseIp(textAt(a, 'ip')), parseIp(textAt(b, 'ip'))]
  if (!first || !second) return first ? -1 : 1
  return compareIp(first, second) || (textAt(a, 'service') < textAt(b, 'service') ? -1 : 1)
}
