// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the results of a speaker's Layer 2 probes: `status.l2Probe` of its ConfigurationState, and the conditions
 * `metallb.io/proxyArp` and `metallb.io/probesSkipped`.
 */
import { groupNames, parseNameGroups, sanitizeMessage } from '../lib/name-groups.ts'
import { conditionOf } from '../lib/object.ts'
import { type Fields, fieldAt, listAt, textAt } from '../lib/unchecked.ts'
import type { Finding } from './finding.ts'
import { CONDITION_PREFIX, NODE_CODES, type NodeCode } from './node-codes.ts'

/** Codes of the ways in which the L2 probe of an address can fail, most severe first. */
export const FLAW_CODES = ['otherNodeAnswers', 'addressDark', 'addressConflict'] as const satisfies readonly NodeCode[]

/** A failed L2 probe of one address. The message omits the address so that many addresses can share it. */
export type AddressFlaw = Readonly<{ code: (typeof FLAW_CODES)[number]; sentence: string }>

/**
 * Number of addresses per L2 probe result. `inside` means unverified: only the owner sent a probe, or the probing node
 * gets no replies from the owner's node.
 */
export type LookProgress = Readonly<Record<'seen' | 'wrong' | 'unchecked' | 'inside', number>>

export type LookReport = Readonly<{
  progress: LookProgress
  /** Failed probes, keyed by IP address. */
  flaws: ReadonlyMap<string, AddressFlaw>
  /** Results of the probes that did not fail, keyed by IP address. */
  checked: ReadonlyMap<string, L2ProbeResult>
  /** Message about hosts that reply for many addresses (proxy ARP), or '' if there are none. */
  proxies: string
  /**
   * Reason why some addresses were not probed; absent if all were. These addresses are included in the `inside` count.
   */
  skipped?: string
}>

/**
 * L2 probe result for an address while `node` owns it. The result no longer applies once the address moves to another
 * node.
 */
export type L2ProbeResult = Readonly<{ result: 'OK' | 'Unverified'; node: string }>

/** Code of the condition that a speaker sets while it skips the L2 probes for some of its addresses. */
export const PROBES_SKIPPED = 'probesSkipped'
/** Size limits of `status.l2Probe.failures`, per failure code. */
const MOST_ADDRESSES = 500
const MOST_LINES = 20
const LONGEST_SENTENCE = 500

/** Returns the `proxyArp` and `probesSkipped` findings of an L2 probe report. They are published as conditions. */
export function findingsOf({ proxies, skipped = '' }: LookReport): readonly Finding[] {
  const all = [
    { code: 'proxyArp', severity: NODE_CODES.proxyArp, message: proxies },
    { code: PROBES_SKIPPED, severity: 'warning', message: skipped },
  ] as const
  return all.flatMap((one) => (one.message === '' ? [] : [{ ...one, fix: '' }]))
}

/** Builds `status.l2Probe`. Returns null if the speaker has no address to probe. */
export function buildL2ProbeStatus({ progress, flaws, checked }: LookReport): Fields | null {
  if (Object.values(progress).every((count) => count === 0)) return null
  const failures = FLAW_CODES.flatMap((code) => {
    const own = [...flaws].filter(([, flaw]) => flaw.code === code).toSorted(([a], [b]) => (a < b ? -1 : 1))
    const groups = [...Map.groupBy(own.slice(0, MOST_ADDRESSES), ([, { sentence }]) => sentence)].slice(0, MOST_LINES)
    return groups.map(([text, all]) => ({
      code,
      message: sanitizeMessage(text.slice(0, LONGEST_SENTENCE)),
      addresses: all.map(([ip]) => ip),
    }))
  })
  const { seen: ok, wrong: failed, unchecked: pending, inside: unverified } = progress
  return { ok, failed, pending, unverified, failures, results: groupNames(checked, 'addresses') }
}

/**
 * Parses the L2 probe report in a ConfigurationState, which may come from a compromised node. Invalid entries are
 * skipped.
 */
export function readLookReport(state: unknown): LookReport {
  const probe = fieldAt(state, 'status', 'l2Probe')
  const readCount = (field: string) => {
    const count = fieldAt(probe, field)
    return typeof count === 'number' && Number.isSafeInteger(count) && count > 0 ? count : 0
  }
  const checked = parseNameGroups(listAt(probe, 'results'), 'addresses', (group): L2ProbeResult | null => {
    const result = textAt(group, 'result')
    return result === 'OK' || result === 'Unverified' ? { result, node: textAt(group, 'node') } : null
  })
  return {
    progress: {
      seen: readCount('ok'),
      wrong: readCount('failed'),
      unchecked: readCount('pending'),
      inside: readCount('unverified'),
    },
    flaws: parseFailures(listAt(probe, 'failures')),
    checked,
    proxies: textAt(conditionOf(state, `${CONDITION_PREFIX}proxyArp`), 'message').slice(0, LONGEST_SENTENCE),
  }
}

/**
 * Returns the failure message, keyed by IP address, for each address in `status.l2Probe.failures` whose owner does not
 * reply.
 */
export function parseUnresponsiveAddresses(failures: readonly unknown[]): ReadonlyMap<string, string> {
  return new Map(
    [...parseFailures(failures)].flatMap(([ip, { code, sentence }]) =>
      code === 'addressDark' ? [[ip, sentence]] : [],
    ),
  )
}

function parseFailures(failures: readonly unknown[]): ReadonlyMap<string, AddressFlaw> {
  return parseNameGroups(failures.slice(0, MOST_LINES * FLAW_CODES.length), 'addresses', (group) => {
    const code = FLAW_CODES.find((one) => one === textAt(group, 'code'))
    return code ? { code, sentence: sanitizeMessage(textAt(group, 'message').slice(0, LONGEST_SENTENCE)) } : null
  })
}
