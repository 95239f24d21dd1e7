// SPDX-License-Identifier: Apache-2.0
/** Something in the cluster that has to be mended, and what mends it: the one type for all who find and all who show. */

import type { Diagnostic } from '../lib/diagnostic.ts'
import type { Problem } from '../lib/problem.ts'

export type Remedy = Readonly<{
  /** What people should know. If no command mends it, this also says what to do. */
  message: string
  /** The commands that mend it, for a shell; '' if there are none. */
  fix: string
}>

/** The values of `ConfigurationState.status.findings[].cause`. */
export const UNREACHABLE_CAUSES = ['NoResponse', 'KeyMismatch', 'UDPBlocked'] as const

export type Finding = Diagnostic &
  Remedy &
  Readonly<{
    severity: Problem['severity']
    /** The objects that it is about, each as kind and name: `Service shop/web`, `Node node-1`, `BGPPeer tor`. */
    concerns?: readonly string[]
    /** The group of the check that found it, which is its section on a screen. */
    group?: string
    /** The IPAddressPools that do not fit the networks of the node. */
    pools?: readonly string[]
    /** The other speakers that the finding is about, by node name, or by address if no Node has it. */
    peerNodes?: readonly string[]
    /** Why the speakers in `peerNodes` are unreachable. */
    cause?: (typeof UNREACHABLE_CAUSES)[number]
  }>

/** The names of the objects of one kind that the finding concerns. */
export function concerned({ concerns = [] }: Finding, kind: string): readonly string[] {
  return concerns.flatMap((one) => (one.startsWith(`${kind} `) ? one.slice(kind.length + 1) : []))
}

/** What a finding is about, for people: `node-1; BGPPeer tor; 12 Services: a/b, a/c and 10 more`. May be ''. */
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

/** Our sentences end with the command, so that events, conditions and logs have it, too. */
const BEFORE_COMMAND = ': run '

/** Returns the finding as one sentence. */
export function sentenceFor({ message, fix }: Remedy): string {
  return fix === '' ? message : `${message}${BEFORE_COMMAND}${fix}`
}
