// SPDX-License-Identifier: Apache-2.0
/** Runs the doctor checks and merges their results into one list of findings, deduplicated by root cause. */
import { OperationalError } from '../lib/errors.ts'
import type { CheckOutcome, ClusterSnapshot, DoctorCheck } from './checks/check.ts'
import { DOCTOR_CHECKS } from './doctor-checks.ts'
import { type Finding, getAffectedObjectNames, needsAttention } from './finding.ts'
import { findUnreadableReason } from './status-response.ts'

/** Result of one doctor check. */
export type DoctorCheckResult = Readonly<{
  group: string
  subject: string
  /** A check fails if it has an error or an unacknowledged warning. */
  result: 'passed' | 'failed' | 'notApplicable' | 'unknown'
  /** What the check observed, or why it is not applicable or unknown. */
  summary: string
  /** Indexes into the response's list of findings. */
  findings: readonly number[]
  /** What cannot be verified by design. */
  notChecked: readonly string[]
}>

/** Response of the admin API endpoint `/api/v1/doctor`. The status response contains the same findings. */
export type DoctorResponse = Readonly<{
  findings: readonly Finding[]
  checks: readonly DoctorCheckResult[]
  /** Informational notes from `doctor` about settings that block clients but may be intentional. */
  remarks?: readonly string[]
}>

/**
 * Maps the code of a symptom to the code of its root cause. If the root cause is found, its finding lists the affected
 * Services and the symptom is omitted.
 */
const ROOT_CAUSE_CODES: ReadonlyMap<string, string> = new Map([
  ['speakersForbidden', 'speakersForbidden'],
  ['noSpeakerOnEligibleNodes', 'speakerMissing'],
  ['noSession', 'noSession'],
  ['noMatchingAdvertisement', 'unadvertisedPool'],
  ['announceFailed', 'interfaceMissing'],
])
/**
 * Matches an object name or an IP address in the message of a `doctor` finding, including an optional "the address" or
 * "Service" prefix.
 */
const NAME_PATTERN = /(?:the address |Service )?([\w.:/-]*\w)/g

/**
 * Runs the doctor checks on a cluster snapshot and returns the deduplicated findings. A check that throws an
 * OperationalError is marked as unknown.
 */
export function runDoctorChecks(
  snapshot: ClusterSnapshot,
  checks: readonly DoctorCheck[] = DOCTOR_CHECKS,
): DoctorResponse {
  const results = checks.map((check) => runCheck(check, snapshot))
  const all = results.flatMap(({ found }) => found)
  const causes = Map.groupBy(
    all.filter((finding) => getAffectedObjectNames(finding, 'Service').length === 0),
    ({ code }) => code,
  )
  const addresses = new Map(snapshot.overview.services.map((row) => [row.service, row.addresses]))
  const attributed = results.flatMap(({ found }, check) => {
    return found
      .flatMap((item) => attributeToRootCauses(item, causes))
      .map((finding) => ({ finding, check, general: generalizeMessage(finding, addresses) }))
  })
  const duplicates = [
    ...Map.groupBy(attributed, ({ finding, general }) => `${finding.code} ${general} ${finding.fix}`).values(),
  ]
  return {
    findings: duplicates.flatMap((group) => {
      const [first] = group
      if (!first) return []
      const message = group.every(({ finding }) => finding.message === first.finding.message)
        ? first.finding.message
        : first.general
      const severity =
        (['error', 'warning'] as const).find((one) => group.some(({ finding }) => finding.severity === one)) ?? 'note'
      return {
        ...first.finding,
        message,
        severity,
        concerns: [...new Set(group.flatMap(({ finding }) => finding.concerns ?? []))],
      }
    }),
    checks: results.map(({ check }, index) => {
      const findings = duplicates.flatMap((entries, at) => (entries.some((entry) => entry.check === index) ? at : []))
      return { ...check, findings }
    }),
  }
}

/** Returns the distinct reasons why checks could not run. */
export function listUnknownReasons(checks: readonly DoctorCheckResult[]): readonly string[] {
  return [...new Set(checks.flatMap(({ result, summary }) => (result === 'unknown' ? summary : [])))]
}

function runCheck({ group, subject, run, inputs = [] }: DoctorCheck, snapshot: ClusterSnapshot) {
  const outcome = catchUnknown(() => run(snapshot))
  const found = ('findings' in outcome ? outcome.findings : []).map((item): Finding => ({ ...item, group }))
  const unreadable = findUnreadableReason(snapshot.overview, ...inputs)
  const verdict = decideResult(outcome, found.some(needsAttention), unreadable)
  return { found, check: { group, subject, ...verdict, notChecked: outcome.notChecked ?? [] } }
}

function catchUnknown(run: () => CheckOutcome): CheckOutcome {
  try {
    return run()
  } catch (thrown) {
    if (!(thrown instanceof OperationalError)) throw thrown
    return { unknown: thrown.message }
  }
}

function decideResult(
  outcome: CheckOutcome,
  hasFailed: boolean,
  unreadable: string | undefined,
): Pick<DoctorCheckResult, 'result' | 'summary'> {
  if ('summary' in outcome && hasFailed) return { result: 'failed', summary: outcome.summary }
  if (unreadable !== undefined) return { result: 'unknown', summary: unreadable }
  if ('unknown' in outcome) return { result: 'unknown', summary: outcome.unknown }
  if ('notApplicable' in outcome) return { result: 'notApplicable', summary: outcome.notApplicable }
  return { result: 'passed', summary: outcome.summary }
}

/**
 * Maximum number of root-cause findings that `doctor` compares with the problem of one Service. This bounds the cost
 * when there are thousands of both.
 */
const MAX_CAUSES = 50

/**
 * Replaces a diagnostic finding about a Service with one finding for each root cause that its message mentions,
 * attributed to that Service. Returns the original finding if it mentions no root cause.
 */
function attributeToRootCauses(finding: Finding, causes: ReadonlyMap<string, readonly Finding[]>): readonly Finding[] {
  const possible = causes.get(ROOT_CAUSE_CODES.get(finding.code) ?? '')
  if (!possible || getAffectedObjectNames(finding, 'Service').length === 0) return [finding]
  const mentioned = new Set(Array.from(finding.message.matchAll(NAME_PATTERN), ([, word]) => word))
  const named = possible
    .slice(0, MAX_CAUSES)
    .filter(({ concerns = [] }) => concerns.every((item) => mentioned.has(item.split(' ')[1])))
  if (named.length === 0) return [finding]
  return named.map((cause) => ({ ...cause, severity: finding.severity, concerns: finding.concerns ?? [] }))
}

/**
 * Returns the finding's message with the Service's name and addresses replaced by generic text, so that findings with
 * the same cause can be merged.
 */
function generalizeMessage(finding: Finding, addresses: ReadonlyMap<string, readonly string[]>): string {
  const [service] = getAffectedObjectNames(finding, 'Service')
  if (service === undefined) return finding.message
  const general = finding.message.replaceAll(NAME_PATTERN, (text, word: string) => {
    return word === service ? 'the Service' : addresses.get(service)?.includes(word) ? 'its address' : text
  })
  return general.replace(/^its address: /, '')
}
