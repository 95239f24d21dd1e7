// SPDX-License-Identifier: Apache-2.0
import type { HealthCheckAggregator } from '../../../../src/plan/members/health-check-aggregator.ts'
import {
  type LiveMember,
  LiveMemberMetadataIndex,
  type MembershipView,
} from '../../../../src/plan/members/member-view.ts'

/** Builds the membership view of a speaker that knows exactly the given members. */
export function buildMembershipView(members: readonly LiveMember[], tally: HealthCheckAggregator): MembershipView {
  const index = new LiveMemberMetadataIndex()
  for (const member of members) index.set(member)
  return index.buildView(tally)
}
