// SPDX-License-Identifier: Apache-2.0
/** Finds the live speakers to which the port of the member list is closed. The member list has made sure of that. */

import type { Finding } from '../../../advice/finding.ts'
import { NODE_CODES, type TORN_CODES } from '../../../advice/node-codes.ts'
import type { MemberView } from '../../../gossip/session.ts'
import { list, namesOf, shorten } from '../../../model/wording.ts'
import { isLive } from '../ring/ring-search.ts'

export type TornMember = Pick<MemberView, 'name' | 'state' | 'detour'>

/** Returns one finding of each code at most. Both ends of a single closed path say the same sentence. */
export function tornFindings(node: string, port: number, members: readonly TornMember[]): readonly Finding[] {
  if (!members.some(({ detour }) => detour)) return []
  const others = members.filter((member) => member.name !== node && isLive(member))
  const relays = namesOf(others.filter(({ detour }) => !detour || detour.way === 'tcp')).toSorted()
  // When the last relay has gone, the ring is torn, although the member list needs seconds to find that out.
  const [relayed, torn] = [relays.length > 0 ? ['relay'] : [], relays.length > 0 ? ['watch'] : ['watch', 'relay']]
  const finding = (code: (typeof TORN_CODES)[number], ways: readonly string[], how: string): readonly Finding[] => {
    const names = namesOf(others.filter(({ detour }) => detour && ways.includes(detour.way))).toSorted()
    if (names.length === 0) return []
    const who =
      names.length === 1
        ? `${list([node, ...names].toSorted())} reach each other`
        : `${shorten(node)} reaches ${list(names)}`
    const message = `${who} only ${how}: open port ${port} (TCP and UDP) between these nodes`
    return [{ code, severity: NODE_CODES[code], message, fix: '' }]
  }
  return [
    ...finding('ringTorn', torn, 'by the watch, so a restart or a drain gives addresses two owners'),
    ...finding('speakerRelayed', relayed, `through ${list(relays)}`),
  ]
}
