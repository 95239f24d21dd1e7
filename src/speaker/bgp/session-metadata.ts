// SPDX-License-Identifier: Apache-2.0
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import { computeSessionId } from '../../plan/last-routes.ts'
import type { SpeakerMetadata } from '../membership/node-meta.ts'

/**
 * Returns what a speaker publishes about its BGP sessions, so that other nodes know which of their routes it replaces.
 * It lists the sessions that work instead of those that do not, so that a truncated list never costs a route.
 */
export function buildSessionMetadata(
  sessions: readonly Pick<BgpPeerStatus, 'name' | 'canSend'>[],
): Pick<SpeakerMetadata, 'noBgpSession' | 'liveBgpSessions'> {
  const isComplete = sessions.every(({ canSend }) => canSend && Object.values(canSend).every(Boolean))
  if (isComplete) return { noBgpSession: false, liveBgpSessions: undefined }

  const ids = sessions.flatMap(({ name, canSend }) => {
    const families = (['ipv4', 'ipv6'] as const).filter((family) => canSend?.[family])
    return families.map((family) => computeSessionId(getBgpPeerNameOfSession(name), family))
  })
  return { noBgpSession: ids.length === 0, liveBgpSessions: new Set(ids) }
}
