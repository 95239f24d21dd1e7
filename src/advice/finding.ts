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

export type Finding = Diagnostic &
  Remedy &
  Readonly<{
    severity: Problem['severity']
    /** The objects that it is about, each as kind and name: `Service shop/web`, `Node node-1`, `BGPPeer tor`. */
    concerns?: readonly string[]
    /** The group of the check that found it, which is its section on a screen. */
    group?: string
  }>

/** Returns the finding that a sentence of a condition or an event stands for. */
export function findingIn(sentence: string, known: Omit<Finding, keyof Remedy>): Finding {
  return { ...known, ...splitSentence(known.code, sentence) }
}

/** The names of the objects of one kind that the finding concerns. */
export function concerned({ concerns = [] }: Finding, kind: string): readonly string[] {
  return concerns.flatMap((one) => (one.startsWith(`${kind} `) ? one.slice(kind.length + 1) : []))
}

/** The pools of which a speaker says that they do not fit the networks of its node. */
export function poolsNamedIn({ code, message }: Finding): readonly string[] {
  if (code !== 'poolOutsideNetworks' && code !== 'poolInsideNetwork') return []
  return /^pool (.*?) is announced /.exec(message)?.[1]?.split(/, | and /) ?? []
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
export const BEFORE_COMMAND = ': run '

/** Returns the finding as one sentence. */
export function sentenceFor({ message, fix }: Remedy): string {
  return fix === '' ? message : `${message}${BEFORE_COMMAND}${fix}`
}

/** By code, the commands with which our sentences end. No name in them can be a flag. */
const COMMANDS: Readonly<Record<string, RegExp>> = {
  mtuDiffers: /^ip link set dev [\w.@-]+ mtu \d+$/,
  noEndpoints: /^kubectl uncordon \w[\w.-]*$/,
  noLocalEndpoints: /^kubectl uncordon \w[\w.-]*$/,
  nodeLabeledExcludeBalancers:
    /^kubectl label node \w[\w.-]* node\.kubernetes\.io\/exclude-from-external-load-balancers-$/,
  nodeWaits: /^kubectl metallb settle \w[\w.-]*$/,
  nodeLeaving: /^kubectl metallb undrain \w[\w.-]*$/,
  oldKind: /^kubectl (?:delete crd \w[\w.-]*|-n \w[\w-]* delete configmap config)$/,
  reversePathFilter: /^sysctl -w( net\.ipv4\.conf\.[\w/@-]+\.rp_filter=2)+$/,
  speakersForbidden: /^kubectl label namespace \w[\w-]* pod-security\.kubernetes\.io\/enforce=privileged$/,
}

/**
 * Splits such a sentence again. It may come from a node in wrong hands, or quote a tenant, and people run the command. So
 * only what we would say about this code is one.
 */
export function splitSentence(code: string, sentence: string): Remedy {
  const at = sentence.lastIndexOf(BEFORE_COMMAND)
  const fix = sentence.slice(at + BEFORE_COMMAND.length)
  return at >= 0 && COMMANDS[code]?.test(fix) ? { message: sentence.slice(0, at), fix } : { message: sentence, fix: '' }
}
