// SPDX-License-Identifier: Apache-2.0
/** Runs the doctor checks and merges their results into one list of findings, deduplicated by root cause. */

import {
  type CheckGroup,
  type Finding,
  getAffectedObjectNames,
  namesUnresponsiveNode,
  needsAttention,
} from '../findings/finding.ts'
import { Acknowledgements } from './acknowledgements.ts'
import type { CheckOutcome, DoctorCheck, FullSnapshot } from './checks/check.ts'
import { CauseLinker } from './link-causes.ts'
import { type MergedFinding, mergeFindings } from './merge-findings.ts'
import { type DiagnosticInput, findUnreadableReason } from './status-response.ts'

/** Result of one doctor check. */
export type DoctorCheckResult = Readonly<{
  group: CheckGroup
  subject: string
  /** A check fails if it has an error or an unacknowledged warning. */
  result: 'passed' | 'failed' | 'notApplicable' | 'unknown'
  /** What the check observed, or why it is not applicable or unknown. */
  summary: string
  /** Indexes into the response's list of findings. */
  findings: readonly number[]
  /** This and the following fields are those of `CheckOutcome`. */
  notChecked: readonly string[]
  limits?: readonly string[]
  verified?: string
  /** Present only if it is the reason why the result is unknown. */
  inconclusive?: Finding
}>

/** The result of `metallb doctor`. The status response contains the same findings. */
export type DoctorResponse = Readonly<{
  findings: readonly Finding[]
  checks: readonly DoctorCheckResult[]
  /**
   * Informational notes from `doctor` about settings that block clients but may be intentional, and the API server's
   * VIP.
   */
  remarks?: readonly string[]
}>

/** Inputs of every check of Services: which Services are ours, and a leader that keeps their status current. */
const SERVICE_INPUTS: readonly DiagnosticInput[] = ['Leader', 'LoadBalancerClasses']

/** One check with its outcome, and its findings before they are merged. */
type CheckRun = Readonly<{ check: DoctorCheck; outcome: CheckOutcome; found: ReadonlySet<Finding> }>

/** Runs the doctor checks on a cluster snapshot, and returns their results and one finding for each cause. */
export function runDoctorChecks(snapshot: FullSnapshot, checks: readonly DoctorCheck[]): DoctorResponse {
  const { overview, lintContext, namespace } = snapshot
  const pools = new Map(overview.services.map(({ service, pool }) => [service, pool]))
  const acknowledgements = new Acknowledgements(lintContext.objects, namespace, (key) => pools.get(key) ?? null)
  const linker = new CauseLinker(snapshot)
  const installed = checks.filter((check) => check.isInstalled?.(snapshot) ?? true)

  const runs = installed.map((check): CheckRun => {
    const outcome = runCheck(check, snapshot)
    const reported = 'findings' in outcome ? outcome.findings : []
    const found = reported.map((finding): Finding => {
      const acknowledgedBy = acknowledgements.find(finding)
      return { ...linker.link(finding), group: check.group, ...(acknowledgedBy !== undefined && { acknowledgedBy }) }
    })
    return { check, outcome, found: new Set(found) }
  })

  const unordered = mergeFindings(runs.flatMap(({ found }) => [...found]))
  // Unresponsive nodes come first, because they make other checks fail.
  const merged = [
    ...unordered.filter(({ finding }) => namesUnresponsiveNode(finding)),
    ...unordered.filter(({ finding }) => !namesUnresponsiveNode(finding)),
  ]

  return {
    findings: merged.map((cause) => addAcknowledgeCommand(cause, acknowledgements)),
    checks: runs.map((run) => buildCheckResult(run, merged, snapshot)),
  }
}

function buildCheckResult(
  { check, outcome, found }: CheckRun,
  merged: readonly MergedFinding[],
  { overview }: FullSnapshot,
): DoctorCheckResult {
  const isFromCheck = (finding: Finding) => found.has(finding)
  const indexes = merged.flatMap(({ members, symptoms }, index) =>
    members.some(isFromCheck) || symptoms.some(isFromCheck) ? index : [],
  )
  // A merged finding is as severe as its worst symptom. A check therefore also fails if its own finding is harmless,
  // but causes a symptom that needs attention.
  const hasFailed =
    found.values().some(needsAttention) ||
    merged.some(({ finding, members }) => needsAttention(finding) && members.some(isFromCheck))

  const { group, subject, inputs = [] } = check
  const groupInputs = group === 'services' ? SERVICE_INPUTS : []
  const verdict = decideResult(outcome, hasFailed, findUnreadableReason(overview, ...inputs, ...groupInputs))

  const { notChecked = [], limits = [], verified } = outcome
  return { group, subject, ...verdict, findings: indexes, notChecked, limits, ...(verified && { verified }) }
}

/** Adds to an unacknowledged warning the command that acknowledges it, where such a command makes sense. */
function addAcknowledgeCommand(
  { finding, members, symptoms }: MergedFinding,
  acknowledgements: Acknowledgements,
): Finding {
  if (finding.severity !== 'warning' || !needsAttention(finding)) return finding
  // A misspelt acknowledgement should be corrected, which takes no more work than acknowledging it.
  if (finding.code === 'unknownAcknowledgement') return finding
  // A warning about a GlobalService concerns other clusters, but the command would annotate an unrelated local pool.
  if (getAffectedObjectNames(finding, 'GlobalService').length > 0) return finding

  const byCode = Map.groupBy([...members, ...symptoms].filter(needsAttention), ({ code }) => code)
  // The command covers only the first code, because two commands for one object would overwrite each other.
  const [warningsOfFirstCode = []] = byCode.values()

  const acknowledgeCommand = acknowledgements.buildCommand(warningsOfFirstCode)
  return acknowledgeCommand === '' ? finding : { ...finding, acknowledgeCommand }
}

/** Returns what the checks have not verified in this cluster, and what they cannot see in any. */
export function listCaveats(checks: readonly DoctorCheckResult[]): Record<'notChecked' | 'limits', readonly string[]> {
  const collect = (field: 'notChecked' | 'limits') => [...new Set(checks.flatMap((check) => check[field] ?? []))]
  return { notChecked: collect('notChecked'), limits: collect('limits') }
}

/** Returns the distinct reasons why checks could not run. */
export function listUnknownReasons(checks: readonly DoctorCheckResult[]): readonly string[] {
  return [...new Set(listUnrunChecks(checks).map(({ summary }) => summary))]
}

/** Returns the checks that could not run. An inconclusive check has run, although its result is unknown too. */
export function listUnrunChecks(checks: readonly DoctorCheckResult[]): readonly DoctorCheckResult[] {
  return checks.filter(({ result, inconclusive }) => result === 'unknown' && !inconclusive)
}

function runCheck(check: DoctorCheck, snapshot: FullSnapshot): CheckOutcome {
  // A partial configuration would produce false findings, so only the checks that ignore the configuration run then.
  const ignoresConfiguration = check.group === 'cluster' || check.group === 'control plane'
  if (ignoresConfiguration) return check.run(snapshot)

  const unreadable = findUnreadableReason(snapshot.overview, 'Configuration')
  return unreadable === undefined ? check.run(snapshot) : { unknown: unreadable }
}

function decideResult(
  outcome: CheckOutcome,
  hasFailed: boolean,
  unreadable: string | undefined,
): Pick<DoctorCheckResult, 'result' | 'summary' | 'inconclusive'> {
  if ('summary' in outcome && hasFailed) return { result: 'failed', summary: outcome.summary }
  if (unreadable !== undefined) return { result: 'unknown', summary: unreadable }
  if ('unknown' in outcome) return { result: 'unknown', summary: outcome.unknown }

  const { inconclusive } = outcome
  if (inconclusive) return { result: 'unknown', summary: inconclusive.message, inconclusive }

  if ('notApplicable' in outcome) return { result: 'notApplicable', summary: outcome.notApplicable }
  return { result: 'passed', summary: outcome.summary }
}
