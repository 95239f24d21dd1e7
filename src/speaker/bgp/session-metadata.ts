// SPDX-License-Identifier: Apache-2.0
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import { formatIp } from '../../net/ip.ts'
import { computeSessionId } from '../../plan/last-routes.ts'
import { MAX_LIVE_BGP_SESSIONS, type SpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { BgpPeerDisplayConfig } from './peer-stats.ts'

/**
 * Returns what a speaker publishes about its BGP sessions, so that other nodes know which of their routes it replaces.
 * It lists the sessions that work instead of those that do not, because the speaker may lack a BGPPeer that
 * the others have.
 */
export function buildSessionMetadata(
  sessions: readonly Pick<BgpPeerStatus, 'name' | 'canSend'>[],
  findPeer: (session: string) => Pick<BgpPeerDisplayConfig, 'address' | 'dynamicAddress'> | undefined,
): Pick<SpeakerMetadata, 'noBgpSession' | 'liveBgpSessions' | 'bgpGateways'> {
  const listGateways = (session: string) => {
    const peer = findPeer(session)
    return peer?.dynamicAddress && peer.address ? [formatIp(peer.address)] : []
  }
  const bgpGateways = new Set(sessions.flatMap(({ name }) => listGateways(name)))

  const ids = sessions.flatMap(({ name, canSend }) => {
    const families = (['ipv4', 'ipv6'] as const).filter((family) => canSend?.[family])
    const peer = getBgpPeerNameOfSession(name)
    return families.flatMap((family) => [
      computeSessionId(peer, family),
      ...listGateways(name).map((gateway) => computeSessionId(peer, family, gateway)),
    ])
  })
  if (sessions.length > 0 && ids.length === 0) return { noBgpSession: true, liveBgpSessions: undefined, bgpGateways }

  // A truncated list would make working sessions look down, whereas no list means that all are up.
  const areAllUp = sessions.every(({ canSend }) => canSend && Object.values(canSend).every(Boolean))
  const isTooLong = areAllUp && ids.length > MAX_LIVE_BGP_SESSIONS
  return { noBgpSession: false, liveBgpSessions: isTooLong ? undefined : new Set(ids), bgpGateways }
}
