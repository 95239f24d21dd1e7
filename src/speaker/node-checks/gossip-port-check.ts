// SPDX-License-Identifier: Apache-2.0
/** Reports live speakers whose gossip port is blocked from this node, based on the memberlist's direct path checks. */

import type { GOSSIP_BLOCKED_CODES } from '../../findings/catalogue.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import type { MemberView } from '../../gossip/memberlist.ts'
import { formatList, getNames, truncateName } from '../../model/message-format.ts'
import { isLiveMember } from '../membership/join-loop.ts'

export type MemberReachability = Pick<MemberView, 'name' | 'state' | 'reachableVia'>
type Paths = readonly NonNullable<MemberView['reachableVia']>['way'][]

/**
 * Returns the diagnostic findings for speakers whose gossip port is blocked, at most one finding per code. Both ends of
 * a single blocked path produce the same message.
 *
 * A member's `reachableVia` is unset if it answers direct UDP pings. Otherwise it says which way still works: `tcp`,
 * `relay` (through other speakers), or `bfd` (only BFD heartbeats arrive).
 */
export function checkGossipPort(
  node: string,
  port: number,
  members: readonly MemberReachability[],
): readonly Finding[] {
  if (!members.some(({ reachableVia }) => reachableVia)) return []

  const others = members.filter((member) => member.name !== node && isLiveMember(member))

  // Any speaker that this node reaches directly, by UDP or TCP, can relay gossip.
  const directlyReached = others.filter(({ reachableVia }) => !reachableVia || reachableVia.way === 'tcp')
  const relays = getNames(directlyReached).toSorted()

  // If no relay is left, the members that are still marked `relay` are already cut off. The memberlist needs seconds to
  // detect that, so they are counted as blocked here.
  const relayed: Paths = relays.length > 0 ? ['relay'] : []
  const blocked: Paths = relays.length > 0 ? ['bfd'] : ['bfd', 'relay']

  // Builds the finding for the members that are reached over one of `paths`. `how` completes "… reach each other only".
  const buildFinding = (code: (typeof GOSSIP_BLOCKED_CODES)[number], paths: Paths, how: string): readonly Finding[] => {
    const reached = others.filter(({ reachableVia }) => reachableVia && paths.includes(reachableVia.way))
    const names = getNames(reached).toSorted()
    if (names.length === 0) return []

    const who =
      names.length === 1
        ? `The speakers on ${formatList([node, ...names].toSorted())} reach each other`
        : `The speaker on ${truncateName(node)} reaches ${formatList(names)}`
    const message = `${who} only ${how}. Open port ${port} (TCP and UDP) between these nodes.`
    return [createFinding(code, message)]
  }

  return [
    ...buildFinding(
      'gossipPortBlocked',
      blocked,
      'by BFD heartbeats, because their memberlist traffic is blocked. After a restart or a drain, two nodes might announce the same address',
    ),
    ...buildFinding('speakerIndirectOnly', relayed, `through ${formatList(relays)}`),
  ]
}
