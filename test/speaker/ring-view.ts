// SPDX-License-Identifier: Apache-2.0
import type { GateTally } from '../../src/programs/speaker/ring/gate-tally.ts'
import { type RingMember, type RingView, Roster } from '../../src/programs/speaker/ring/ring-view.ts'

/** Builds the membership view of a speaker that knows exactly the given members. */
export function ringView(members: readonly RingMember[], tally: GateTally): RingView {
  const roster = new Roster()
  for (const member of members) roster.set(member)
  return roster.view(tally)
}
