// SPDX-License-Identifier: Apache-2.0
import { isDeepStrictEqual } from 'node:util'
import { type Finding, sentenceFor } from '../../advice/finding.ts'
import { CONDITION_PREFIX } from '../../advice/node-codes.ts'
import { buildFindingDetails } from '../../advice/speaker-findings.ts'
import { type Fields, fieldsOf, listAt } from '../../lib/unchecked.ts'

/**
 * `type` of the condition; `summary` of the errors, '' without errors; `findings` about the node, one of each code;
 * `said`: the current status of the object.
 */
type Saying = Readonly<{
  type: string
  summary: string
  findings?: readonly Finding[]
  /** Further fields of the status. Null, undefined and empty lists are left out. */
  fields?: Fields
  said: Fields | null
  wallMs: number
}>

/**
 * The status that a ConfigurationState should have (metallb-crds); null if it is unchanged. `lastTransitionTime` is the
 * time of the transition; MetalLB writes the time of its last check. A finding has a condition as long as it lasts.
 */
export function nextConfigurationState({
  type,
  summary,
  findings = [],
  fields = {},
  said,
  wallMs,
}: Saying): Fields | null {
  const isValid = summary === ''
  const main = {
    type,
    status: isValid ? 'True' : 'False',
    reason: isValid ? 'Reconciled' : 'ConfigurationError',
    message: isValid ? '' : `configuration error: ${summary}`,
  }
  const before = listAt(said, 'conditions').map(fieldsOf)
  const conditions = [main, ...findings.map(conditionOf)].map((condition) => {
    const known = before.find((one) => one['type'] === condition.type)
    const since = known?.['status'] === condition.status ? known['lastTransitionTime'] : undefined
    const lastTransitionTime = typeof since === 'string' ? since : `${new Date(wallMs).toISOString().slice(0, 19)}Z`
    return { ...condition, lastTransitionTime }
  })
  const filled = Object.fromEntries(
    Object.entries({ ...fields, findings: buildFindingDetails(findings) }).filter(([, value]) => !isEmpty(value)),
  )
  const next = { result: isValid ? 'Valid' : 'Invalid', errorSummary: summary, conditions, ...filled }
  return isDeepStrictEqual(next, { errorSummary: '', ...said }) ? null : next
}

function isEmpty(value: unknown): boolean {
  return value === null || value === undefined || (Array.isArray(value) && value.length === 0)
}

function conditionOf({
  code,
  ...finding
}: Finding): Readonly<Record<'type' | 'status' | 'reason' | 'message', string>> {
  return { type: `${CONDITION_PREFIX}${code}`, status: 'True', reason: code, message: sentenceFor(finding) }
}
