// SPDX-License-Identifier: Apache-2.0
/**
 * Derives what a cluster concludes about each member of a GlobalService, and converts it to and from the fields of
 * `status.members`. These fields are for users and the CLI. No fleet controller reads them.
 */
import { getNestedField, type UnstructuredObject } from '../lib/unstructured.ts'
import type { GlobalServiceEvaluation } from './global-service-evaluation-types.ts'
import { MEMBER_IMPAIRMENTS, type MemberImpairment } from './member-impairment.ts'
import type { FleetMemberSummary } from './status-response.ts'

type MemberState = Pick<FleetMemberSummary, 'impairment' | 'announces' | 'endpoints'>

const STATE_VALUES = {
  available: 'Available',
  drained: 'Drained',
  unknown: 'Unknown',
  failing: 'Failing',
  withoutEndpoints: 'NoEndpoints',
} as const

/** Returns the state of each member cluster, keyed by name, in order of preference. */
export function listMemberStates({ candidates, reports }: GlobalServiceEvaluation): ReadonlyMap<string, MemberState> {
  return new Map(
    candidates.map(({ name, impairment }) => {
      const report = reports.get(name)
      const announces = report !== undefined && report.rank !== null
      return [name, { impairment, announces, endpoints: report?.endpoints ?? null }]
    }),
  )
}

/** Returns the fields `state`, `announces` and `endpoints` of each entry in `status.members`, keyed by cluster. */
export function serializeMemberStates(evaluation: GlobalServiceEvaluation): ReadonlyMap<string, UnstructuredObject> {
  return new Map(
    [...listMemberStates(evaluation)].map(([cluster, { impairment, announces, endpoints }]) => [
      cluster,
      { state: formatState(impairment), ...(endpoints !== null && { announces, endpoints }) },
    ]),
  )
}

/** Parses an entry of `status.members`. A missing or unrecognized `state` counts as unknown. */
export function parseMemberState(member: unknown): MemberState {
  const impairment = MEMBER_IMPAIRMENTS.find((one) => formatState(one) === getNestedField(member, 'state'))
  const endpoints = getNestedField(member, 'endpoints')
  return {
    impairment: impairment === undefined ? 'unknown' : impairment,
    announces: getNestedField(member, 'announces') === true,
    endpoints: typeof endpoints === 'number' && Number.isSafeInteger(endpoints) && endpoints >= 0 ? endpoints : null,
  }
}

function formatState(impairment: MemberImpairment): string {
  return STATE_VALUES[impairment ?? 'available']
}
