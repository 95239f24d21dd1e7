// SPDX-License-Identifier: Apache-2.0
import { isDeepStrictEqual } from 'node:util'
import { type Finding, sentenceFor } from '../../advice/finding.ts'
import { CONDITION_PREFIX } from '../../advice/node-codes.ts'
import { buildFindingDetails } from '../../advice/speaker-findings.ts'
import { type Fields, fieldsOf, listAt } from '../../lib/unchecked.ts'

/**
 * The input for building the status of a ConfigurationState. `type` is the type of the main condition. `summary` lists
 * the errors and is '' if there are none. `findings` are the node's findings, at most one per code. `currentStatus` is
 * the status that the object has now.
 */
type Saying = Readonly<{
  type: string
  summary: string
  findings?: readonly Finding[]
  /** Additional status fields. Null, undefined and empty lists are omitted. */
  fields?: Fields
  said: Fields | null
  wallMs: number
}>

/**
 * Builds the desired status of a ConfigurationState (metallb-crds), or returns null if it equals the current status.
 * `lastTransitionTime` is the time of the transition, whereas MetalLB writes the time of its last check. Each finding
 * has a condition for as long as it persists.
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
