// SPDX-License-Identifier: Apache-2.0
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import { computeSessionId } from '../../plan/last-routes.ts'
import { MAX_LIVE_BGP_SESSIONS, type SpeakerMetadata } from '../../plan/members/node-meta.ts'

/**
 * Returns what a speaker publishes about its BGP sessions, so that other nodes know which of their routes it replaces.
 * It lists the sessions that work instead of those that do not, because the speaker may lack a BGPPeer that
 * the others have.
 */
export function buildSessionMetadata(
  sessions: readonly Pick<BgpPeerStatus, 'name' | 'canSend'>[],
): Pick<SpeakerMetadata, 'noBgpSession' | 'liveBgpSessions'> {
  const ids = sessions.flatMap(({ name, canSend }) => {
    const families = (['ipv4', 'ipv6'] as const).filter((family) => canSend?.[family])
    return families.map((family) => computeSessionId(getBgpPeerNameOfSession(name), family))
  })
  if (sessions.length > 0 && ids.length === 0) return { noBgpSession: true, liveBgpSessions: undefined }

  // A truncated list would make working sessions look down, whereas no list means that all are up.
  const areAllUp = sessions.every(({ canSend }) => canSend && Object.values(canSend).every(Boolean))
  const isTooLong = areAllUp && ids.length > MAX_LIVE_BGP_SESSIONS
  return { noBgpSession: false, liveBgpSessions: isTooLong ? undefined : new Set(ids) }
}
