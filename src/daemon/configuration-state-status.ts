// SPDX-License-Identifier: Apache-2.0

import { isDeepStrictEqual } from 'node:util'
import { type AccessReport, buildAccessFindings } from '../findings/access-problems.ts'
import { CONDITION_TYPE_PREFIX } from '../findings/catalogue.ts'
import { type Finding, formatRemediation } from '../findings/finding.ts'
import { buildSpeakerFindingsStatus } from '../findings/speaker-findings.ts'
import { replaceControlCharacters } from '../lib/control-characters.ts'
import { convertCodeToApiReason } from '../lib/event-condition-reason.ts'
import { findCondition } from '../lib/kube-object.ts'
import { formatApiTime } from '../lib/time-format.ts'
import type { UnstructuredObject } from '../lib/unstructured.ts'
import type { ExactStatus, StatusField, StatusFields } from '../model/configuration-state.ts'
import type { ConfigurationStateStatus } from '../model/resources.generated.ts'

type Condition = Omit<StatusField<'conditions'>, 'lastTransitionTime'>

/**
 * The input for building the status of a ConfigurationState. `type` is the type of the main condition. `summary` lists
 * the errors and is '' if there are none. `findings` are the node's findings, at most one per code. `currentStatus` is
 * the status that the object has now.
 */
type ConfigStatusInput<Fields> = Readonly<{
  type: string
  summary: string
  findings?: readonly Finding[]
  /** Conditions that do not represent a finding. */
  otherConditions?: readonly Condition[]
  /** The daemon's missing CRDs and permissions and its failing informers. They make the result `Invalid`. */
  access?: AccessReport
  /** Additional status fields. Null, undefined, and empty lists and objects are omitted. */
  fields?: ExactStatus<Fields>
  currentStatus: ConfigurationStateStatus | null
  wallMs: number
}>

/**
 * Builds the desired status of a ConfigurationState (metallb-crds), or returns null if it equals the current status.
 * `lastTransitionTime` is the time of the transition, whereas MetalLB writes the time of its last check. Each problem
 * found on the node has a condition for as long as it persists.
 */
export function buildConfigurationStateStatus<Fields extends StatusFields>({
  type,
  otherConditions = [],
  summary: configSummary,
  findings: nodeFindings = [],
  access,
  fields,
  currentStatus,
  wallMs,
}: ConfigStatusInput<Fields>): ConfigurationStateStatus | null {
  const accessFindings = buildAccessFindings(access ? [access] : [])
  const problems = [...accessFindings.map(({ message }) => message), configSummary].filter(Boolean)
  const summary = replaceControlCharacters(problems.join('\n'), { keepsLines: true })
  const findings = [...accessFindings, ...nodeFindings]
  const isValid = summary === ''

  const mainCondition: Condition = {
    type,
    status: isValid ? 'True' : 'False',
    reason: isValid ? 'Reconciled' : 'ConfigurationError',
    message: isValid ? '' : `configuration error: ${summary}`,
  }

  const conditions = [mainCondition, ...findings.map(buildFindingCondition), ...otherConditions].map((condition) => {
    // A condition keeps its transition time while its status stays the same. The type of the stored time is checked,
    // because with --manifests no API server has validated it.
    const existing = findCondition({ status: currentStatus }, condition.type)
    const keptTime = existing.status === condition.status ? existing.lastTransitionTime : undefined
    const lastTransitionTime = typeof keptTime === 'string' ? keptTime : formatApiTime(wallMs)
    const message = replaceControlCharacters(condition.message ?? '', { keepsLines: condition === mainCondition })
    return { ...condition, message, lastTransitionTime }
  })

  const next = {
    result: isValid ? 'Valid' : 'Invalid',
    errorSummary: summary,
    conditions,
    ...omitEmptyFields<StatusFields>(fields ?? {}),
    ...omitEmptyFields({ accessProblems: access?.problems, findings: buildSpeakerFindingsStatus(nodeFindings) }),
  } satisfies ConfigurationStateStatus

  // A stored status without errorSummary equals one with an empty errorSummary.
  const isUnchanged = isDeepStrictEqual(next, { errorSummary: '', ...currentStatus })
  return isUnchanged ? null : next
}

function omitEmptyFields<Fields extends StatusFields>(fields: ExactStatus<Fields>): UnstructuredObject {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !isEmpty(value)))
}

/** Server-side apply turns an object that loses its last field into null, and then rejects the whole status. */
function isEmpty(value: unknown): boolean {
  if (value === null || value === undefined) return true
  return typeof value === 'object' && Object.values(value).every((member) => member === undefined)
}

function buildFindingCondition({ code, ...finding }: Finding): Condition {
  return {
    type: `${CONDITION_TYPE_PREFIX}${code}`,
    status: 'True',
    reason: convertCodeToApiReason(code),
    message: formatRemediation(finding),
  }
}
