// SPDX-License-Identifier: Apache-2.0
/** `speaker --memberlist-debug`: prints the members and leaders that the speaker on this machine knows. */
import { Fault } from '../../../lib/fault.ts'
import { compareIp, parseIp } from '../../../lib/ip.ts'
import { writeText } from '../../../lib/output.ts'
import { fieldAt, isRecord, listAt, parsedJson, textAt } from '../../../lib/unchecked.ts'
import { type Row, section } from '../../daemon/text-table.ts'
import { askLocal } from '../../listeners/ask-local.ts'

/** The document `members` of a speaker. */
export type MembersDocument = Readonly<{
  /** Whether there is a member list. Without one, `members` are the Nodes, in state `-`. */
  ring: boolean
  /** Its settings as text (ringSettings); null without a member list. */
  settings: Readonly<Record<string, string | number>> | null
  members: readonly MemberRow[] | Generator<MemberRow>
  /** The members that take part in the election here. A speaker that still starts does not. */
  announcing?: readonly string[]
  leaders: readonly LeaderRow[] | Generator<LeaderRow>
}>

export type MemberRow = Readonly<{
  name: string
  address: string
  port: number
  state: string
  incarnation: number
  /** `metallb-ts` and its version, or `memberlist` for another program, such as MetalLB's speaker. */
  speaker: string
  /** State of our watch on the member; '' if it should have none. */
  watch: 'up' | 'down' | 'off' | ''
}>

/** Null: no node answers for the address. */
export type LeaderRow = Readonly<{ ip: string; service: string; leader: string | null }>

/** Asks the speaker and prints. Throws Fault `noDaemon` if none answers, and `refused` if the answer is unusable. */
export async function printMembers(
  daemon: Readonly<{ program: string; runDirectory: string }>,
  write: (text: string) => void = toStdout,
): Promise<void> {
  const document = parsedJson(await askLocal(daemon, 'members'))
  if (document === undefined) throw new Fault({ code: 'refused' }, 'what the speaker answers is no JSON')
  write(membersText(document))
}

/** Ends without an error when the reader closes our output early (`| head`). */
function toStdout(text: string): void {
  process.stdout.on('error', () => process.exit())
  writeText(text)
}

/** The document as tables. Fields that a speaker of another version does not send stay empty. */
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

/** '' also for 0, which means that there is nothing to tell. */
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
