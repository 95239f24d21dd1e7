// SPDX-License-Identifier: Apache-2.0
/**
 * Derives what a cluster concludes about each member of a GlobalService, and converts it to and from the fields of
 * `status.members`. The fleet controllers of other clusters do not read these fields.
 */
import * as v from 'valibot'
import { type EntriesOf, Flag, orElse, parseOrNull, RawText } from '../../../model/schema.ts'
import type { GlobalServiceEvaluation } from './global-service-evaluation-types.ts'
import { type MemberEntry, ProbeAddresses } from './global-service-status-codec.ts'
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

const StateFields = v.object({
  state: RawText,
  announces: Flag,
  endpoints: orElse(v.pipe(v.number(), v.safeInteger(), v.minValue(0)), null),
} satisfies EntriesOf<MemberEntry>)

const StoredMember = v.object({
  cluster: RawText,
  drained: Flag,
  probeAt: ProbeAddresses,
} satisfies EntriesOf<MemberEntry>)
const StoredMembers = v.object({ members: v.array(StoredMember) })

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

/** Returns the derived fields of each entry in `status.members`. The result and `probeAddresses` are keyed by cluster. */
export function serializeMemberStates(
  evaluation: GlobalServiceEvaluation,
  probeAddresses: ReadonlyMap<string, readonly string[]>,
): ReadonlyMap<string, MemberEntry> {
  const entries = new Map<string, MemberEntry>()
  for (const [cluster, { impairment, announces, endpoints }] of listMemberStates(evaluation)) {
    entries.set(cluster, {
      state: formatState(impairment),
      drained: evaluation.decision?.lastReports?.get(cluster)?.isDrained ?? false,
      probeAt: probeAddresses.get(cluster) ?? [],
      ...(endpoints !== null && ({ announces, endpoints } satisfies MemberEntry)),
    })
  }
  return entries
}

/** Parses an entry of `status.members`. A missing or unrecognized `state` counts as unknown. */
export function parseMemberState(member: unknown): MemberState {
  const { state, announces = false, endpoints = null } = parseOrNull(StateFields, member) ?? {}
  const impairment = MEMBER_IMPAIRMENTS.find((candidate) => formatState(candidate) === state)
  return { impairment: impairment === undefined ? 'unknown' : impairment, announces, endpoints }
}

/**
 * Returns what the status of a GlobalService stores about each member. A restarted fleet controller needs these
 * entries, because it may be unable to read the member itself.
 */
export function parseStoredMembers(status: unknown): readonly v.InferOutput<typeof StoredMember>[] {
  return parseOrNull(StoredMembers, status)?.members ?? []
}

function formatState(impairment: MemberImpairment): NonNullable<MemberEntry['state']> {
  return STATE_VALUES[impairment ?? 'available']
}
