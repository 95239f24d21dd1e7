// SPDX-License-Identifier: Apache-2.0
/** Reports live speakers whose gossip port is blocked from this node, based on the memberlist's direct path checks. */

import type { Finding } from '../../../advice/finding.ts'
import { NODE_CODES, type TORN_CODES } from '../../../advice/node-codes.ts'
import type { MemberView } from '../../../gossip/session.ts'
import { list, namesOf, shorten } from '../../../model/wording.ts'
import { isLive } from '../ring/ring-search.ts'

export type TornMember = Pick<MemberView, 'name' | 'state' | 'detour'>

/**
 * Returns the findings for members that are reachable only indirectly or only by BFD, at most one per code. Both ends
 * of a single blocked path produce the same message.
 */
export function tornFindings(node: string, port: number, members: readonly TornMember[]): readonly Finding[] {
  if (!members.some(({ detour }) => detour)) return []
  const others = members.filter((member) => member.name !== node && isLive(member))
  const relays = namesOf(others.filter(({ detour }) => !detour || detour.way === 'tcp')).toSorted()
  // Without any relay, gossip is already blocked, although the memberlist needs seconds to detect that.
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
