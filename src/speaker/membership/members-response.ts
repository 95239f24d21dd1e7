// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the admin API response that lists the memberlist members and the leader of each address, as seen by this
 * speaker.
 */

import type { BfdState } from '../../bfd/codec.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { SpeakerStateView } from '../read-only-state-view.ts'
import { formatMemberlistSettings, type MemberlistConfig } from './config.ts'
import type { MemberRow, MembersResponse } from './memberlist-debug.ts'
import type { SpeakerList } from './speaker-list.ts'

/**
 * Builds the response of the `members` admin API endpoint. `membership` is null if the memberlist is disabled, in which
 * case every Node is listed as a member.
 */
export function buildMembersResponse(
  view: Pick<SpeakerStateView, 'members' | 'leaders' | 'node'>,
  membership: Readonly<{ speakerList: SpeakerList; config: MemberlistConfig }> | null,
): MembersResponse {
  const leaders = [...view.leaders()]
  if (!membership) {
    const emptyFields = { address: '', port: 0, state: '-', incarnation: 0, speaker: '', bfd: '' } as const
    const members = [...view.members()].toSorted().map((name) => ({ name, ...emptyFields }))
    return { memberlistEnabled: false, settings: null, members, leaders }
  }

  const { speakerList, config } = membership
  const members = speakerList.members().map((member): MemberRow => {
    const { name, address, port, state, incarnation } = member
    const metadata = decodeSpeakerMetadata(member.meta)
    const speaker = metadata ? `metallb-ts ${metadata.version}` : 'memberlist'
    const bfd = name === view.node || !metadata ? '' : formatBfdState(speakerList.getBfdState(name))
    return { name, address, port, state, incarnation, speaker, bfd }
  })

  const byName = members.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  return {
    memberlistEnabled: true,
    settings: formatMemberlistSettings(config),
    members: byName,
    announcing: [...view.members()],
    leaders,
  }
}

/** Maps a BFD session state (RFC 5880) to `up` or `down`, or to `off` if there is no session. */
function formatBfdState(state: BfdState | null): 'up' | 'down' | 'off' {
  if (state === null) return 'off'
  return state === 'Up' ? 'up' : 'down'
}
