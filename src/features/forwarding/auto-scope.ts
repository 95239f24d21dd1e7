// SPDX-License-Identifier: Apache-2.0
/** Defines which Services `--connection-forwarding=auto` covers, and reads what speakers report about that mode. */
import * as v from 'valibot'
import type { ConfigurationState, StatusField } from '../../model/configuration-state.ts'
import { boundedText, type EntriesOf, parseOrNull } from '../../model/schema.ts'
import type { SpeakerCachedService } from '../../model/service/service.ts'
import { findServiceAdvertisements, resolveAssignedAddresses } from '../../plan/eligibility.ts'
import type { ClusterState } from '../../plan/planner-input.ts'

/**
 * Reports whether a Service is announced only on Layer 2, or its pool asks for balancing. Returns null if it is not
 * announced. With BGP, forwarding would delay the resets after a router has dropped a dead node.
 */
export function isInAutoScope(service: SpeakerCachedService, cluster: ClusterState): boolean | null {
  const assigned = resolveAssignedAddresses(service, cluster.model)
  if (!assigned.ok) return null
  const { l2, bgp } = findServiceAdvertisements(service, assigned.pool.name, cluster)
  if (l2.length + bgp.length === 0) return null
  return bgp.length === 0 || Boolean(assigned.pool.loadBalancing)
}

const AutoReport = v.object({
  offReason: boundedText(),
  limitation: boundedText(),
} satisfies EntriesOf<StatusField<'autoForwarding'>>)

/** Returns `status.autoForwarding` with '' for each missing message, or null if the speaker is in another mode. */
export function parseAutoReport(state: ConfigurationState | undefined) {
  return parseOrNull(AutoReport, state?.status.autoForwarding)
}
