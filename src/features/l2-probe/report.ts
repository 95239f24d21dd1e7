// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the results of a speaker's Layer 2 probes: `status.l2Probe` of its ConfigurationState, and the conditions
 * `metallb.io/proxyArp` and `metallb.io/probesSkipped`.
 */

import * as v from 'valibot'
import { CONDITION_TYPE_PREFIX, type FixedSeverityCode } from '../../findings/catalogue.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { L2_PROBES_SKIPPED_CODE } from '../../findings/speaker-findings.ts'
import { groupNamesByValue, parseNameGroups, sanitizeStatusMessage } from '../../lib/group-names-by-value.ts'
import { type ConfigurationState, getCondition, type StatusField } from '../../model/configuration-state.ts'
import {
  boundedText,
  Count,
  type EntriesOf,
  parseOrNull,
  parseWithFallbacks,
  RawList,
  RawText,
} from '../../model/schema.ts'

/** Codes of the ways in which the ARP/NDP probe of a Layer 2 address can fail, most severe first. */
export const PROBE_FAILURE_CODES = [
  'duplicateResponder',
  'addressUnresponsive',
  'addressConflict',
] as const satisfies readonly FixedSeverityCode[]

/** A failed ARP/NDP probe of one Layer 2 address. The message omits the address so that many addresses can share it. */
export type L2ProbeFailure = Readonly<{ code: (typeof PROBE_FAILURE_CODES)[number]; message: string }>

/**
 * Number of Layer 2 addresses for each result of the ARP/NDP probe. `unverified` means that only the announcing node
 * sent a probe, or that the probing node gets no replies from the announcing node.
 */
type L2ProbeCounts = Readonly<Record<'ok' | 'failed' | 'pending' | 'unverified', number>>

export type L2ProbeReport = Readonly<{
  progress: L2ProbeCounts
  /** Failed probes, keyed by IP address. */
  failures: ReadonlyMap<string, L2ProbeFailure>
  /** Results of the probes that did not fail, keyed by IP address. */
  checked: ReadonlyMap<string, L2ProbeResult>
  /** Message about hosts that reply for many addresses (proxy ARP), or '' if there are none. */
  proxyArpMessage: string
  /**
   * Reason why some addresses were not probed; absent if all were. These addresses are included in the `unverified` count.
   */
  skipped?: string
}>

/**
 * Result of the ARP/NDP probe for a Layer 2 address while `node` announces it. The result no longer applies once the
 * address moves to another node.
 */
export type L2ProbeResult = Readonly<{ result: 'OK' | 'Unverified'; node: string }>

/** Size limits of `status.l2Probe.failures`, per failure code. */
const MAX_FAILED_ADDRESSES = 500
const MAX_FAILURE_GROUPS = 20
const MAX_MESSAGE_LENGTH = 500
const NAMES_FIELD = 'addresses'

/**
 * Returns the `proxyArp` and `probesSkipped` findings from a speaker's ARP/NDP probe results. They are published as
 * conditions.
 */
export function buildL2ProbeFindings({ proxyArpMessage, skipped = '' }: L2ProbeReport): readonly Finding[] {
  const all = [createFinding('proxyArp', proxyArpMessage), createFinding(L2_PROBES_SKIPPED_CODE, skipped)]
  return all.filter(({ message }) => message !== '')
}

/**
 * Builds `status.l2Probe`, in which a speaker reports the results of its ARP/NDP probes. Returns null if the speaker
 * has no address to probe.
 */
export function buildL2ProbeStatus({ progress, failures, checked }: L2ProbeReport) {
  if (Object.values(progress).every((count) => count === 0)) return null

  const failureGroups = PROBE_FAILURE_CODES.flatMap((code) => groupFailuresByMessage(failures, code))
  const { ok, failed, pending, unverified } = progress
  return { ok, failed, pending, unverified, failures: failureGroups, results: groupNamesByValue(checked, NAMES_FIELD) }
}

/** Groups the addresses that have failed with `code` by their message, within the size limits of the status. */
function groupFailuresByMessage(failures: L2ProbeReport['failures'], code: L2ProbeFailure['code']) {
  const withCode = [...failures].filter(([, failure]) => failure.code === code)
  const listed = withCode.toSorted(([a], [b]) => (a < b ? -1 : 1)).slice(0, MAX_FAILED_ADDRESSES)
  const byMessage = Map.groupBy(listed, ([, { message }]) => message)

  return [...byMessage].slice(0, MAX_FAILURE_GROUPS).map(([text, entries]) => ({
    code,
    message: sanitizeStatusMessage(text.slice(0, MAX_MESSAGE_LENGTH)),
    addresses: entries.map(([ip]) => ip),
  }))
}

const Status = v.object({
  ok: Count,
  failed: Count,
  pending: Count,
  unverified: Count,
  failures: RawList,
  results: RawList,
} satisfies EntriesOf<StatusField<'l2Probe'>>)

const Result = v.object({
  result: v.picklist(['OK', 'Unverified']),
  node: RawText,
} satisfies EntriesOf<StatusField<'results', StatusField<'l2Probe'>>>)

const Failure = v.object({
  code: v.picklist(PROBE_FAILURE_CODES),
  message: boundedText(MAX_MESSAGE_LENGTH),
} satisfies EntriesOf<StatusField<'failures', StatusField<'l2Probe'>>>)

/**
 * Parses the ARP/NDP probe results in a speaker's ConfigurationState, which may come from a compromised node. Invalid
 * entries are skipped.
 */
export function parseL2ProbeReport(state: ConfigurationState): L2ProbeReport {
  const { failures, results, ...progress } = parseWithFallbacks(Status, state.status.l2Probe)
  return {
    progress,
    failures: parseFailures(failures),
    checked: parseNameGroups(results, NAMES_FIELD, (group) => parseOrNull(Result, group)),
    proxyArpMessage: getCondition(state, `${CONDITION_TYPE_PREFIX}proxyArp`).message.slice(0, MAX_MESSAGE_LENGTH),
  }
}

function parseFailures(failures: readonly unknown[]): ReadonlyMap<string, L2ProbeFailure> {
  const groups = failures.slice(0, MAX_FAILURE_GROUPS * PROBE_FAILURE_CODES.length)
  return parseNameGroups(groups, NAMES_FIELD, (group) => parseOrNull(Failure, group))
}
