// SPDX-License-Identifier: Apache-2.0
/** Something in the cluster that has to be mended, for `metallb doctor`. */
import type { Problem } from '../../lib/problem.ts'

export type Finding = Readonly<{
  /** Explained in docs/errors.md. */
  code: string
  severity: Problem['severity']
  /** One sentence. If no command mends it, the sentence also says what to do. */
  message: string
  /** The command that mends it; '' if there is none. */
  fix: string
}>

/** Our sentences end with the command, so that events, conditions and logs have it, too. */
export const BEFORE_COMMAND = ': run '

/** Returns the finding as one sentence. */
export function sentenceFor({ message, fix }: Pick<Finding, 'message' | 'fix'>): string {
  return fix === '' ? message : `${message}${BEFORE_COMMAND}${fix}`
}

/** By code, the commands with which our sentences end. */
const COMMANDS: Readonly<Record<string, RegExp>> = {
  mtuDiffers: /^ip link set dev [\w.@-]+ mtu \d+$/,
  nodeLabeledExcludeBalancers:
    /^kubectl label node [\w.-]+ node\.kubernetes\.io\/exclude-from-external-load-balancers-$/,
  oldKind: /^kubectl delete crd [\w.-]+$/,
  reversePathFilter: /^sysctl -w( net\.ipv4\.conf\.[\w/@-]+\.rp_filter=2)+$/,
  speakersForbidden: /^kubectl label namespace [\w-]+ pod-security\.kubernetes\.io\/enforce=privileged$/,
}

/**
 * Splits such a sentence again. It may come from a node in wrong hands, or quote a tenant, and people run the command. So
 * only what we would say about this code is one.
 */
export function splitSentence(code: string, sentence: string): Pick<Finding, 'message' | 'fix'> {
  const at = sentence.lastIndexOf(BEFORE_COMMAND)
  const fix = sentence.slice(at + BEFORE_COMMAND.length)
  return at >= 0 && COMMANDS[code]?.test(fix) ? { message: sentence.slice(0, at), fix } : { message: sentence, fix: '' }
}
