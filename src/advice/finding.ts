// SPDX-License-Identifier: Apache-2.0
/**
 * Defines Finding and Remediation, which describe a problem in the cluster and its fix. All checks and all output
 * formats share these types.
 */

import type { Diagnostic } from '../lib/diagnostic.ts'
import type { Problem } from '../lib/problem.ts'

export type Remedy = Readonly<{
  /** Human-readable description of the problem. If there is no fix command, it also explains what to do. */
  message: string
  /** Shell commands that fix the problem, or '' if there are none. */
  fix: string
}>

/** The values of `ConfigurationState.status.findings[].cause`. */
export const UNREACHABLE_CAUSES = ['NoResponse', 'KeyMismatch', 'UDPBlocked'] as const

/** A problem that a diagnostic check detected, with its severity, affected objects and remediation. */
export type Finding = Diagnostic &
  Remedy &
  Readonly<{
    severity: Problem['severity']
    /** The affected objects, each as kind and name: `Service shop/web`, `Node node-1`, `BGPPeer tor`. */
    concerns?: readonly string[]
    /** Group of the check that produced the finding. It selects the section in the CLI output. */
    group?: string
    /** The IPAddressPools that do not match the node's networks. */
    pools?: readonly string[]
    /** The other speakers that the finding refers to, by node name, or by IP address if no Node has that address. */
    peerNodes?: readonly string[]
    /** Why the speakers in `peerNodes` are unreachable. */
    cause?: (typeof UNREACHABLE_CAUSES)[number]
  }>

/** Returns the names of the objects of the given kind that a finding affects. */
export function concerned({ concerns = [] }: Finding, kind: string): readonly string[] {
  return concerns.flatMap((one) => (one.startsWith(`${kind} `) ? one.slice(kind.length + 1) : []))
}

/**
 * Formats the objects that a finding affects, such as `node-1; BGPPeer tor; 12 Services: a/b, a/c and 10 more`. The
 * result may be ''.
 */
export function headOf(finding: Finding): string {
  const services = concerned(finding, 'Service')
  const others = (finding.concerns ?? []).filter(
    (one) => !/^(?:Service|Node) /.test(one) && !finding.message.startsWith(one),
  )
  const count = services.length > 1 ? `${services.length} Services: ` : ''
  const parts = [some(concerned(finding, 'Node')), some(others), count + some(services)]
  return parts.filter((part) => part !== '').join('; ')
}

const MOST_NAMED = 6

function some(names: readonly string[]): string {
  const left = names.length - MOST_NAMED
  return names.slice(0, MOST_NAMED).join(', ') + (left > 0 ? ` and ${left} more` : '')
}

/** Separates a message from its fix command. The command is appended so that Events, conditions and logs include it. */
const BEFORE_COMMAND = ': run '

/** Formats a remediation as a single message that ends with the fix command, if there is one. */
export function sentenceFor({ message, fix }: Remedy): string {
  return fix === '' ? message : `${message}${BEFORE_COMMAND}${fix}`
}
