// SPDX-License-Identifier: Apache-2.0
/** Runs the doctor checks and merges their results into one list of findings, deduplicated by root cause. */
import { OperationalError } from '../lib/errors.ts'
import { type ClusterSnapshot, DOCTOR_CHECKS, type DoctorCheck } from './doctor-checks.ts'
import { type Finding, getAffectedObjectNames } from './finding.ts'
import { findUnreadableReason } from './status-response.ts'

/**
 * Result of one doctor check. `findings` holds indexes into the response's list of findings. `unknown` is the reason
 * why the check could not run, or '' if it ran.
 */
export type DoctorCheckResult = Readonly<{ group: string; title: string; unknown: string; findings: readonly number[] }>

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
      const severity = group.some(({ finding }) => finding.severity === 'error') ? 'error' : 'warning'
      return {
        ...first.finding,
        message,
        severity,
        concerns: [...new Set(group.flatMap(({ finding }) => finding.concerns ?? []))],
      }
    }),
    checks: results.map(({ group, title, unknown }, index) => {
      const findings = duplicates.flatMap((entries, at) => (entries.some(({ check }) => check === index) ? at : []))
      return { group, title, unknown, findings }
    }),
  }
}

function runCheck({ group, title: titleSource, find, inputs = [] }: DoctorCheck, snapshot: ClusterSnapshot) {
  const title = typeof titleSource === 'string' ? titleSource : titleSource(snapshot)
  try {
    const found = find(snapshot).map((item): Finding => ({ ...item, group }))
    return {
      group,
      title,
      unknown: found.length > 0 ? '' : (findUnreadableReason(snapshot.overview, ...inputs) ?? ''),
      found,
    }
  } catch (thrown) {
    if (!(thrown instanceof OperationalError)) throw thrown
    return { group, title, unknown: thrown.message, found: [] }
  }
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
