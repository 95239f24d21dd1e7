// SPDX-License-Identifier: Apache-2.0
/**
 * Defines Finding and Remediation, which describe a problem in the cluster and its fix. All checks and all output
 * formats share these types.
 */

import type { ObjectRef } from '../lib/config-problem.ts'
import type { Diagnostic } from '../lib/diagnostic.ts'
import { formatPluralizedCount } from '../lib/plural.ts'
import { endSentence, splitSentences } from '../lib/sentences.ts'
import { type FindingCode, type FixedSeverityCode, getSeverity } from './catalogue.ts'
import type { Severity } from './code-description.ts'

/**
 * Passes on a code that is not checked at compile time, such as the reason of a condition. Another version may have
 * written the code, and an unknown code is still shown. Never assume that a lookup by `FindingCode` succeeds.
 */
export function adoptFindingCode(code: string): FindingCode {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- unknown codes must pass
  return code as FindingCode
}

export type Remediation = Readonly<{
  /**
   * A few short sentences. The first says what is wrong with which object, and is shown as a heading. If there is no
   * fix command, the last says what to do.
   */
  message: string
  /** Shell commands that fix the problem, or '' if there are none. */
  fix: string
}>

/**
 * The causes that a speaker can report for other speakers being unreachable, as values of
 * `ConfigurationState.status.findings[].cause`. `NoResponse` means that they have answered before.
 */
export const SPEAKER_UNREACHABLE_CAUSES = ['NoResponse', 'NeverHeard', 'KeyMismatch', 'UDPBlocked'] as const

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

/** Formats the object of a configuration problem. Its kind was read from a manifest, so it can be any string. */
export function formatObjectLabel({ kind, name }: Pick<ObjectRef, 'kind' | 'name'>): ObjectLabel {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- unknown kinds must pass
  return `${kind as ObjectKind} ${name}`
}

/** The group of a doctor check, which selects the section of `metallb status` that shows its findings. */
export type CheckGroup =
  'speakers' | 'cluster' | 'nodes' | 'bgp sessions' | 'configuration' | 'services' | 'data path' | 'control plane'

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
     * The possible causes of this finding. If any cause is found, this finding is omitted, and the findings of the
     * causes list its affected objects instead.
     */
    causedBy?: readonly CauseReference[]
    /** A time at which the problem already existed, in milliseconds since the epoch. No later event is its cause. */
    sinceMs?: number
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

/**
 * Reports whether a finding names an unresponsive node. Such a finding is shown first, because an unresponsive node
 * makes other checks fail.
 */
export function namesUnresponsiveNode({ code, group }: Finding): boolean {
  return code === 'speakerUnreachable' && group === 'nodes'
}

/** Reports whether a finding says why no controller runs. Such a finding is shown before the missing leader. */
export function namesFailingController(finding: Finding): boolean {
  const isAboutPods = finding.code === 'controllerNotReady' || getAffectedObjectNames(finding, 'Pod').length > 0
  return isAboutPods && finding.severity === 'error' && finding.group === 'cluster'
}

/** Orders findings for display: errors, warnings, acknowledged warnings, notes. */
export function compareFindings(a: Finding, b: Finding): number {
  return rankFinding(a) - rankFinding(b)
}

function rankFinding(finding: Finding): number {
  if (needsAttention(finding)) return finding.severity === 'error' ? 0 : 1
  return finding.severity === 'warning' ? 2 : 3
}

/** Returns the names of the objects of the given kind that a finding affects. */
export function getAffectedObjectNames(
  { concerns = [] }: Pick<Finding, 'concerns'>,
  kind: ObjectKind,
): readonly string[] {
  const prefix = `${kind} `
  return concerns.flatMap((label) => (label.startsWith(prefix) ? label.slice(prefix.length) : []))
}

/** The parts of a finding that the terminal and the UI show on separate lines. */
export type FindingLayout = Readonly<{
  /** What is wrong: the first sentence of the message. */
  heading: string
  /** The affected objects, or '' if the heading names them all. */
  affects: string
  /** The other sentences, which give the cause and say what to do. */
  details: readonly string[]
}>

/** Breaks a finding into lines for display. A message that is not in sentence form becomes the heading as a whole. */
export function layOutFinding({ message, concerns = [] }: Pick<Finding, 'message' | 'concerns'>): FindingLayout {
  const [heading, ...details] = splitSentences(message)

  // Replacing punctuation and the possessive 's by spaces lets the search below match whole words only.
  const withoutPunctuation = heading.replaceAll(/[,:;()]|\.$|'s\b/g, ' ')
  const paddedHeading = ` ${withoutPunctuation} `
  const isInHeading = (object: ObjectLabel) => {
    // Sentences name nodes and Services without their kind. Other objects must appear with their kind, because their
    // names are often ordinary words.
    const mention = object.replace(/^(?:Node|Service) /, '')
    return paddedHeading.includes(` ${mention} `)
  }

  // If the heading omits one object of a kind, all objects of that kind are listed.
  const groupsToList = [...groupByKind(concerns).values()].filter((objects) => !objects.every(isInHeading))
  return { heading, affects: formatObjects(groupsToList.flat()), details }
}

const MAX_LISTED_NAMES = 6

/** Formats objects by kind, such as `Node node-1, 2 BGPPeers (a, b)`. Long lists are shortened. */
export function formatObjects(objects: readonly ObjectLabel[]): string {
  const parts = Array.from(groupByKind(objects), ([kind, group]) => {
    if (group.length === 1) return group[0]

    const names = group.slice(0, MAX_LISTED_NAMES).map((object) => object.slice(kind.length + 1))
    const omitted = group.length > names.length ? ` and ${group.length - names.length} more` : ''
    return `${formatPluralizedCount(group.length, kind)} (${names.join(', ')}${omitted})`
  })
  return parts.join(', ')
}

function groupByKind(objects: readonly ObjectLabel[]): ReadonlyMap<string, readonly ObjectLabel[]> {
  return Map.groupBy(objects, (object) => object.slice(0, object.indexOf(' ')))
}

/**
 * Formats a remediation for an Event, a condition or a log line: the message, and then the fix command if there is one.
 */
export function formatRemediation({ message, fix }: Remediation): string {
  return fix === '' ? message : `${endSentence(message)} Run: ${fix}`
}
