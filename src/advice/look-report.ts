// SPDX-License-Identifier: Apache-2.0
/**
 * What a speaker has learnt by asking the links, as conditions of its ConfigurationState: speakers write them, and the
 * controller reads them. Conditions fit into MetalLB's definition of the kind, too.
 *
 *   metallb.io/secondLook    12 seen, 1 wrong, 3 not checked yet, 0 not checked from outside
 *   metallb.io/addressDark   192.0.2.1, 192.0.2.7: SENTENCE       a line for each sentence
 *   metallb.io/checked       192.0.2.2, 192.0.2.3: node-1 answers
 */
import { fromPages } from '../lib/named-lines.ts'
import { conditionOf } from '../lib/object.ts'
import { textAt } from '../lib/unchecked.ts'
import type { Finding } from './finding.ts'
import { CONDITION_PREFIX, NODE_CODES, type NodeCode } from './node-codes.ts'
import { pagedFindings, pagesIn } from './paged-conditions.ts'

/** What can be wrong with one address, the worst first. */
export const FLAW_CODES = ['otherNodeAnswers', 'addressDark', 'addressConflict'] as const satisfies readonly NodeCode[]

/** What is wrong with an address. The sentence does not name the address, so that many share it. */
export type AddressFlaw = Readonly<{ code: (typeof FLAW_CODES)[number]; sentence: string }>

/** Numbers of addresses. `inside`: only the owner has asked, or the asker does not hear the owner's node. */
export type LookProgress = Readonly<Record<'seen' | 'wrong' | 'unchecked' | 'inside', number>>

export type LookReport = Readonly<{
  progress: LookProgress
  /** By address. */
  flaws: ReadonlyMap<string, AddressFlaw>
  /** By address without a flaw: its `checkText`. */
  checked: ReadonlyMap<string, string>
  /** A sentence about machines that answer for many addresses; '' if there are none. */
  proxies: string
  /** Why some addresses got no probe at all; absent if all did. They count as `inside`. */
  skipped?: string
}>

/** The result for an address and its owner. When the address moves, the result no longer fits. */
export function checkText(result: 'seen' | 'inside', owner: string): string {
  return result === 'seen' ? `${owner} answers` : `${owner} is not checked from outside`
}

/** The code of the condition that a speaker has while it sends no probes for some of its addresses. */
export const PROBES_SKIPPED = 'probesSkipped'
const CHECKED = 'checked'
const PROGRESS = 'secondLook'
const PROGRESS_TEXT = /^(\d{1,7}) seen, (\d{1,7}) wrong, (\d{1,7}) not checked yet, (\d{1,7}) not checked from outside$/
/** These keep a message below the 32,768 characters of a condition. */
const MOST_ADDRESSES = 500
const MOST_LINES = 20
const LONGEST_SENTENCE = 500

/** `12 seen, 1 wrong, 3 not checked yet, 0 not checked from outside`. */
function progressText({ seen, wrong, unchecked, inside }: LookProgress): string {
  return `${seen} seen, ${wrong} wrong, ${unchecked} not checked yet, ${inside} not checked from outside`
}

/** The conditions for a report. A speaker that has nothing to ask for has none. */
export function findingsOf({ progress, flaws, checked, proxies, skipped = '' }: LookReport): readonly Finding[] {
  const wrong = FLAW_CODES.map((code) => {
    const own = [...flaws].filter(([, flaw]) => flaw.code === code).toSorted(([a], [b]) => (a < b ? -1 : 1))
    const groups = [...Map.groupBy(own.slice(0, MOST_ADDRESSES), ([, { sentence }]) => sentence)].slice(0, MOST_LINES)
    const lines = groups.map(([text, all]) => `${all.map(([ip]) => ip).join(', ')}: ${text.slice(0, LONGEST_SENTENCE)}`)
    return { code, severity: NODE_CODES[code], message: lines.join('\n') }
  })
  const hasDuties = Object.values(progress).some((count) => count > 0)
  const all = [
    ...wrong,
    { code: 'proxyArp', severity: NODE_CODES.proxyArp, message: proxies },
    { code: PROBES_SKIPPED, severity: 'warning', message: skipped },
    { code: PROGRESS, severity: 'warning', message: hasDuties ? progressText(progress) : '' },
  ] as const
  return [
    ...all.flatMap((one) => (one.message === '' ? [] : [{ ...one, fix: '' }])),
    ...pagedFindings(CHECKED, checked),
  ]
}

/** The report in a ConfigurationState, which may come from a node in wrong hands. What cannot be read is left out. */
export function readLookReport(state: unknown): LookReport {
  const messageOf = (code: string) => textAt(conditionOf(state, `${CONDITION_PREFIX}${code}`), 'message')
  const [, seen = 0, wrong = 0, unchecked = 0, inside = 0] = PROGRESS_TEXT.exec(messageOf(PROGRESS))?.map(Number) ?? []
  const flaws = new Map<string, AddressFlaw>()
  for (const code of FLAW_CODES.toReversed()) {
    for (const line of messageOf(code).split('\n', MOST_LINES)) {
      const end = line.indexOf(': ')
      const flaw = { code, sentence: line.slice(end + 2, end + 2 + LONGEST_SENTENCE) }
      if (end > 0) for (const ip of line.slice(0, end).split(', ', MOST_ADDRESSES)) flaws.set(ip, flaw)
    }
  }
  const proxies = messageOf('proxyArp').slice(0, LONGEST_SENTENCE)
  return { progress: { seen, wrong, unchecked, inside }, flaws, checked: fromPages(pagesIn(state, CHECKED)), proxies }
}
