// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the findings of a speaker. Each finding is a condition `metallb.io/<code>` of the speaker's
 * ConfigurationState. The message of the condition is only for display. A finding that has a command or names other
 * objects also has an entry in `status.findings`.
 */

import * as v from 'valibot'

import { parseObjectNameList, sanitizeStatusMessage } from '../lib/group-names-by-value.ts'
import { CRD_OUTDATED_CONDITION } from '../lib/kube-object.ts'
import {
  type ConfigurationState,
  getCondition,
  isConditionTrue,
  type StatusField,
} from '../model/configuration-state.ts'
import {
  boundedText,
  type EntriesOf,
  orElse,
  parseOrNull,
  parseWithFallbacks,
  RawList,
  RawText,
} from '../model/schema.ts'
import { CONDITION_TYPE_PREFIX, describeCode, type FindingCode, type FixedSeverityCode } from './catalogue.ts'
import { createFinding, type Finding, getAffectedObjectNames, SPEAKER_UNREACHABLE_CAUSES } from './finding.ts'

/** Size limits of `status.findings` in the ConfigurationState CRD. */
export const MAX_OBJECT_NAMES_PER_FINDING = 256
const MAX_COMMAND_LENGTH = 1000
/** Maximum number of Services that a speaker names in the message of a finding. */
const MAX_AFFECTED_SERVICES = 3

/** Builds `ConfigurationState.status.findings`. Findings that consist only of a message get no entry. */
export function buildSpeakerFindingsStatus(findings: readonly Finding[]) {
  return findings.flatMap((finding) => {
    const { code, message, fix, cause, pools = [], peerNodes = [] } = finding
    const services = getAffectedObjectNames(finding, 'Service')
    const details = {
      ...(fix !== '' && fix.length <= MAX_COMMAND_LENGTH && { command: fix }),
      ...(cause && { cause }),
      ...(services.length > 0 && { services: services.slice(0, MAX_OBJECT_NAMES_PER_FINDING) }),
      ...(pools.length > 0 && { pools: pools.slice(0, MAX_OBJECT_NAMES_PER_FINDING) }),
      ...(peerNodes.length > 0 && { peerNodes: peerNodes.slice(0, MAX_OBJECT_NAMES_PER_FINDING) }),
    }
    return Object.keys(details).length > 0 ? { code, message: sanitizeStatusMessage(message), ...details } : []
  })
}

const Names = v.pipe(
  RawList,
  v.transform((names) => parseObjectNameList(names, MAX_OBJECT_NAMES_PER_FINDING)),
)

const Details = v.object({
  message: boundedText(),
  command: orElse(v.pipe(v.string(), v.maxLength(MAX_COMMAND_LENGTH)), ''),
  cause: orElse(v.picklist(SPEAKER_UNREACHABLE_CAUSES), null),
  services: Names,
  pools: Names,
  peerNodes: Names,
} satisfies EntriesOf<StatusField<'findings'>>)

const Code = v.object({ code: RawText } satisfies EntriesOf<StatusField<'findings'>>)

/**
 * Returns the finding with this code from an untrusted ConfigurationState, or null if its condition is not True. If the
 * CRD prunes `status.findings`, the result has only the message of the condition.
 */
export function parseSpeakerFinding(state: ConfigurationState, code: FixedSeverityCode): Finding | null {
  const condition = getCondition(state, `${CONDITION_TYPE_PREFIX}${code}`)
  if (condition.status !== 'True') return null

  const entry = v.parse(RawList, state.status.findings).find((item) => parseOrNull(Code, item)?.code === code)
  // A finding without an entry consists only of the message, which the condition has too.
  const { message, command, cause, services, pools, peerNodes } = parseWithFallbacks(Details, entry ?? condition)

  const listsServicesAsAffected = code === 'healthCheckNeverPassed'
  const affectedServices = listsServicesAsAffected ? services.slice(0, MAX_AFFECTED_SERVICES) : []
  const concerns = affectedServices.map((key) => `Service ${key}` as const)

  return createFinding(code, message, {
    fix: filterSuggestedCommand(code, command),
    ...(concerns.length > 0 && { concerns }),
    ...(pools.length > 0 && { pools }),
    ...(peerNodes.length > 0 && { peerNodes }),
    ...(cause && { cause }),
  })
}

/** Reports whether a daemon has set the condition of the finding with this code. */
export function hasFinding(state: ConfigurationState, code: FindingCode): boolean {
  return isConditionTrue(state, `${CONDITION_TYPE_PREFIX}${code}`)
}

/** Reports whether the API server has rejected status fields of this ConfigurationState because its CRD lacks them. */
export function hasOutdatedCrd(state: ConfigurationState): boolean {
  return isConditionTrue(state, CRD_OUTDATED_CONDITION)
}

/** Returns a command that a daemon suggests for a finding if the allowlist has it, and otherwise ''. */
export function filterSuggestedCommand(code: FindingCode, command: string): string {
  return describeCode(code).allowedCommand?.test(command) ? command : ''
}

/** Code of the condition that a speaker sets while it skips the ARP/NDP probes for some of its Layer 2 addresses. */
export const L2_PROBES_SKIPPED_CODE = 'probesSkipped'
