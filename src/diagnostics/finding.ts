// SPDX-License-Identifier: Apache-2.0
/**
 * Defines Finding and Remediation, which describe a problem in the cluster and its fix. All checks and all output
 * formats share these types.
 */

import type { ObjectRef } from '../lib/config-problem.ts'
import type { Diagnostic } from '../lib/diagnostic.ts'
import { describeCode, type FindingCode, type FixedSeverityCode, getSeverity } from './catalogue.ts'
import type { Severity } from './code-description.ts'

/**
 * Passes on a code that is not checked at compile time, such as the reason of a condition. Another version may have
 * written it, and an unknown code is still shown, so never assume that a lookup by `FindingCode` succeeds.
 */
export function adoptFindingCode(code: string): FindingCode {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- unknown codes must pass
  return code as FindingCode
}

export type Remediation = Readonly<{
  /** Human-readable description of the problem. If there is no fix command, it also explains what to do. */
  message: string
  /** Shell commands that fix the problem, or '' if there are none. */
  fix: string
}>

/**
 * The causes that a speaker can report for other speakers being unreachable, as values of
 * `ConfigurationState.status.findings[].cause`.
 */
export const SPEAKER_UNREACHABLE_CAUSES = ['NoResponse', 'KeyMismatch', 'UDPBlocked'] as const

type ObjectKind =
  | 'AddressReservation'
  | 'BGPAdvertisement'
  | 'BGPPeer'
  | 'GlobalService'
  | 'IPAddressPool'
  | 'L2Advertisement'
  | 'Node'
  | 'Pod'
  | 'Service'

/** An object as kind and name: `Service shop/web`, `Node node-1`, `BGPPeer tor`. */
export type ObjectLabel = `${ObjectKind} ${string}`

/** Formats the object of a configuration problem, whose kind was read from a manifest and may be any. */
export function formatObjectLabel({ kind, name }: Pick<ObjectRef, 'kind' | 'name'>): ObjectLabel {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- unknown kinds must pass
  return `${kind as ObjectKind} ${name}`
}

/** The group of a doctor check, which selects the section of `metallb status` that shows its findings. */
export type CheckGroup =
  | 'speakers'
  | 'cluster'
  | 'nodes'
  | 'bgp sessions'
  | 'configuration'
  | 'services'
  | 'data path'
  | 'control plane'

/** Selects the findings that have this code and concern all of `objects`. */
export type CauseReference = Readonly<{ code: FindingCode; objects?: readonly ObjectLabel[] }>

/** A problem that a diagnostic check detected, with its severity, affected objects and remediation. */
export type Finding = Diagnostic<FindingCode> &
  Remediation &
  Readonly<{
    severity: Severity
    /** The objects whose annotation acknowledges this warning, such as `IPAddressPool lan`. */
    acknowledgedBy?: string
    /**
     * The possible causes of this finding. If some of them are found, this finding is omitted and they list the objects
     * that it concerns.
     */
    causedBy?: readonly CauseReference[]
    /**
     * The message without what is specific to one object, such as its name or address. Findings with the same code, fix
     * and shared message are merged into one.
     */
    sharedMessage?: string
    /**
     * Identifies the cause if several objects describe it in different words. Findings with the same code, fix and key
     * are merged into one.
     */
    mergeKey?: string
    /** The command that acknowledges this warning. */
    acknowledgeCommand?: string
    /** The affected objects. */
    concerns?: readonly ObjectLabel[]
    /** Group of the check that produced the finding. */
    group?: CheckGroup
    /** The IPAddressPools that do not match the node's networks. */
    pools?: readonly string[]
    /** The other speakers that the finding refers to, by node name, or by IP address if no Node has that address. */
    peerNodes?: readonly string[]
    /** Why the speakers in `peerNodes` are unreachable. */
    cause?: (typeof SPEAKER_UNREACHABLE_CAUSES)[number]
  }>

/** Creates a finding with the severity of its code. Unless `details` has a fix, the message must say what to do. */
export function createFinding(
  code: FixedSeverityCode,
  message: string,
  details?: Partial<Omit<Finding, 'code' | 'severity'>>,
): Finding {
  return { code, severity: getSeverity(code), message, fix: '', ...details }
}

/** Reports whether a finding is an error or an unacknowledged warning. */
export function needsAttention({ severity, acknowledgedBy }: Pick<Finding, 'severity' | 'acknowledgedBy'>): boolean {
  return severity === 'error' || (severity === 'warning' && acknowledgedBy === undefined)
}

/** Reports whether a finding names an unresponsive node. It is shown first, because it makes other checks fail. */
export function namesUnresponsiveNode({ code, group }: Finding): boolean {
  return code === 'speakerUnreachable' && group === 'nodes'
}

/** Orders findings for display: errors, warnings, acknowledged warnings, notes. */
export function compareFindings(a: Finding, b: Finding): number {
  return rankFinding(a) - rankFinding(b)
}

function rankFinding(finding: Finding): number {
  if (needsAttention(finding)) return finding.severity === 'error' ? 0 : 1
  return finding.severity === 'warning' ? 2 : 3
}

/** Formats a finding's message and code, and says so if it is a note or is acknowledged. */
export function formatFindingMessage({ severity, acknowledgedBy, message, code }: Finding): string {
  const label =
    severity === 'note' ? 'Note: ' : acknowledgedBy === undefined ? '' : `Acknowledged on ${acknowledgedBy}: `
  return `${label}${message} (${code})`
}

/** Returns the names of the objects of the given kind that a finding affects. */
export function getAffectedObjectNames(
  { concerns = [] }: Pick<Finding, 'concerns'>,
  kind: ObjectKind,
): readonly string[] {
  return concerns.flatMap((item) => (item.startsWith(`${kind} `) ? item.slice(kind.length + 1) : []))
}

/**
 * Formats the objects that a finding affects, such as `node-1; BGPPeer tor; 12 Services: a/b, a/c and 10 more`. The
 * result may be ''.
 */
export function formatFindingSubject(finding: Finding): string {
  const services = getAffectedObjectNames(finding, 'Service')
  // The message of a configuration problem starts with its object, which is the first one.
  const named = finding.group === 'configuration' && !describeCode(finding.code).omitsObject ? 1 : 0
  const others = (finding.concerns ?? []).slice(named).filter((item) => !/^(?:Service|Node) /.test(item))
  const count = services.length > 1 ? `${services.length} Services: ` : ''
  const parts = [
    formatNameList(getAffectedObjectNames(finding, 'Node')),
    formatNameList(others),
    count + formatNameList(services),
  ]
  return parts.filter((part) => part !== '').join('; ')
}

const MAX_LISTED_NAMES = 6

function formatNameList(names: readonly string[]): string {
  const remaining = names.length - MAX_LISTED_NAMES
  return names.slice(0, MAX_LISTED_NAMES).join(', ') + (remaining > 0 ? ` and ${remaining} more` : '')
}

/** Separates a message from its fix command. The command is appended so that Events, conditions and logs include it. */
const COMMAND_SEPARATOR = ': run '

/** Formats a remediation as a single message that ends with the fix command, if there is one. */
export function formatRemediation({ message, fix }: Remediation): string {
  return fix === '' ? message : `${message}${COMMAND_SEPARATOR}${fix}`
}
