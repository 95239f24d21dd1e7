// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the findings of a speaker. Each is a condition `metallb.io/<code>` of its ConfigurationState, whose message is
 * only for display. A finding that has a command or names other objects also has an entry in `status.findings`.
 */
import { parseObjectNameList, sanitizeStatusMessage } from '../lib/group-names-by-value.ts'
import { CRD_OUTDATED_CONDITION, findCondition } from '../lib/kube-object.ts'
import { getNestedList, getNestedString, type UnstructuredObject } from '../lib/unstructured.ts'
import { type Finding, getAffectedObjectNames, SPEAKER_UNREACHABLE_CAUSES } from './finding.ts'
import { GATEWAY_PATCH_PATTERN } from './gateway-patch.ts'
import { CONDITION_TYPE_PREFIX, SPEAKER_FINDING_SEVERITIES, type SpeakerFindingCode } from './speaker-finding-codes.ts'

/** Size limits of `status.findings` in the ConfigurationState CRD. */
export const MAX_OBJECT_NAMES_PER_FINDING = 256
const MAX_COMMAND_LENGTH = 1000
/** Maximum number of Services that a speaker names in the message of a finding. */
const MAX_AFFECTED_SERVICES = 3

/**
 * Allowlist of the commands that a speaker may suggest, by finding code. All others are dropped, because a speaker may
 * be compromised and administrators run these commands. The patterns keep names from being parsed as flags.
 */
const ALLOWED_COMMANDS: Readonly<Partial<Record<SpeakerFindingCode, RegExp>>> = {
  asymmetricReturnPath: GATEWAY_PATCH_PATTERN,
  poolOnSecondaryInterface: GATEWAY_PATCH_PATTERN,
  mtuMismatch: /^ip link set dev [\w.@-]+ mtu \d+$/,
  failbackPending: /^kubectl metallb failback \w[\w.-]*$/,
  reversePathFilter: /^sysctl -w( net\.ipv4\.conf\.[\w/@-]+\.rp_filter=2)+$/,
}

/** Builds `ConfigurationState.status.findings`. Findings that consist only of a message get no entry. */
export function buildSpeakerFindingsStatus(findings: readonly Finding[]): readonly UnstructuredObject[] {
  return findings.flatMap((finding) => {
    const { code, message, fix, cause, pools = [], peerNodes = [] } = finding
    const lists = Object.entries({ services: getAffectedObjectNames(finding, 'Service'), pools, peerNodes })
    const details = {
      ...(fix !== '' && fix.length <= MAX_COMMAND_LENGTH && { command: fix }),
      ...(cause && { cause }),
      ...Object.fromEntries(
        lists.flatMap(([field, names]) =>
          names.length > 0 ? [[field, names.slice(0, MAX_OBJECT_NAMES_PER_FINDING)]] : [],
        ),
      ),
    }
    return Object.keys(details).length > 0 ? { code, message: sanitizeStatusMessage(message), ...details } : []
  })
}

/**
 * Returns the finding with this code from an untrusted ConfigurationState, or null if its condition is not True. If the CRD
 * prunes `status.findings`, the result has only the message of the condition.
 */
export function parseSpeakerFinding(state: unknown, code: SpeakerFindingCode): Finding | null {
  const condition = findCondition(state, `${CONDITION_TYPE_PREFIX}${code}`)
  if (condition['status'] !== 'True') return null
  const details = getNestedList(state, 'status', 'findings').find((entry) => getNestedString(entry, 'code') === code)
  const readNames = (field: string) => parseObjectNameList(getNestedList(details, field), MAX_OBJECT_NAMES_PER_FINDING)
  const [services, pools, peerNodes] = [readNames('services'), readNames('pools'), readNames('peerNodes')]
  const command = getNestedString(details, 'command')
  const cause = SPEAKER_UNREACHABLE_CAUSES.find((item) => item === getNestedString(details, 'cause'))
  return {
    code,
    severity: SPEAKER_FINDING_SEVERITIES[code],
    message: sanitizeStatusMessage(getNestedString(details ?? condition, 'message')),
    fix: command.length <= MAX_COMMAND_LENGTH && ALLOWED_COMMANDS[code]?.test(command) ? command : '',
    ...(code === 'healthCheckNeverPassed' &&
      services.length > 0 && { concerns: services.slice(0, MAX_AFFECTED_SERVICES).map((key) => `Service ${key}`) }),
    ...(pools.length > 0 && { pools }),
    ...(peerNodes.length > 0 && { peerNodes }),
    ...(cause && { cause }),
  }
}

/** Reports whether the API server has rejected status fields of this ConfigurationState because its CRD lacks them. */
export function hasOutdatedCrd(state: unknown): boolean {
  return findCondition(state, CRD_OUTDATED_CONDITION)['status'] === 'True'
}
