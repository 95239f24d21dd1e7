// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the findings of a speaker. Each is a condition `metallb.io/<code>` of its ConfigurationState, whose message is
 * only for display. A finding that has a command or names other objects also has an entry in `status.findings`.
 */
import { parseNames, sanitizeMessage } from '../lib/name-groups.ts'
import { CRD_OUTDATED_CONDITION, conditionOf } from '../lib/object.ts'
import { type Fields, listAt, textAt } from '../lib/unchecked.ts'
import { concerned, type Finding, UNREACHABLE_CAUSES } from './finding.ts'
import { CONDITION_PREFIX, NODE_CODES, type NodeCode } from './node-codes.ts'

/** Size limits of `status.findings` in the ConfigurationState CRD. */
export const MAX_FINDING_NAMES = 256
const MAX_COMMAND_LENGTH = 1000
/** Maximum number of Services that a speaker names in the message of a finding. */
const MAX_CONCERNED_SERVICES = 3

/**
 * Allowlist of the commands that a speaker may suggest, by finding code. All others are dropped, because a speaker may
 * be compromised and administrators run these commands. The patterns keep names from being parsed as flags.
 */
const ALLOWED_COMMANDS: Readonly<Partial<Record<NodeCode, RegExp>>> = {
  mtuDiffers: /^ip link set dev [\w.@-]+ mtu \d+$/,
  nodeWaits: /^kubectl metallb settle \w[\w.-]*$/,
  reversePathFilter: /^sysctl -w( net\.ipv4\.conf\.[\w/@-]+\.rp_filter=2)+$/,
}

/** Builds `ConfigurationState.status.findings`. Findings that consist only of a message get no entry. */
export function buildFindingDetails(findings: readonly Finding[]): readonly Fields[] {
  return findings.flatMap((finding) => {
    const { code, message, fix, cause, pools = [], peerNodes = [] } = finding
    const lists = Object.entries({ services: concerned(finding, 'Service'), pools, peerNodes })
    const details = {
      ...(fix !== '' && fix.length <= MAX_COMMAND_LENGTH && { command: fix }),
      ...(cause && { cause }),
      ...Object.fromEntries(
        lists.flatMap(([field, names]) => (names.length > 0 ? [[field, names.slice(0, MAX_FINDING_NAMES)]] : [])),
      ),
    }
    return Object.keys(details).length > 0 ? { code, message: sanitizeMessage(message), ...details } : []
  })
}

/**
 * Returns the finding with this code from an untrusted ConfigurationState, or null if its condition is not True. If the CRD
 * prunes `status.findings`, the result has only the message of the condition.
 */
export function parseSpeakerFinding(state: unknown, code: NodeCode): Finding | null {
  const condition = conditionOf(state, `${CONDITION_PREFIX}${code}`)
  if (condition['status'] !== 'True') return null
  const details = listAt(state, 'status', 'findings').find((entry) => textAt(entry, 'code') === code)
  const readNames = (field: string) => parseNames(listAt(details, field), MAX_FINDING_NAMES)
  const [services, pools, peerNodes] = [readNames('services'), readNames('pools'), readNames('peerNodes')]
  const command = textAt(details, 'command')
  const cause = UNREACHABLE_CAUSES.find((one) => one === textAt(details, 'cause'))
  return {
    code,
    severity: NODE_CODES[code],
    message: sanitizeMessage(textAt(details ?? condition, 'message')),
    fix: command.length <= MAX_COMMAND_LENGTH && ALLOWED_COMMANDS[code]?.test(command) ? command : '',
    ...(code === 'healthCheckNeverPassed' &&
      services.length > 0 && { concerns: services.slice(0, MAX_CONCERNED_SERVICES).map((key) => `Service ${key}`) }),
    ...(pools.length > 0 && { pools }),
    ...(peerNodes.length > 0 && { peerNodes }),
    ...(cause && { cause }),
  }
}

/** Reports whether the API server has rejected status fields of this ConfigurationState because its CRD lacks them. */
export function hasOutdatedCrd(state: unknown): boolean {
  return conditionOf(state, CRD_OUTDATED_CONDITION)['status'] === 'True'
}
