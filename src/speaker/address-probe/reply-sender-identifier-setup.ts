// SPDX-License-Identifier: Apache-2.0
import { systemClock as clock } from '../../lib/clock.ts'
import { openArpNdpProbeSocket } from '../../os/packet-sockets.ts'
import { findGatewayByMac } from '../../os/procfs.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import { isLiveMember } from '../membership/join-loop.ts'
import type { SpeakerStateView } from '../read-only-state-view.ts'
import type { MembershipCoordinator } from '../standing/coordinator.ts'
import { ProbeQueue, type ProbeQueueOptions } from './probe-queue.ts'
import { ProbeReplySenderIdentifier } from './reply-sender-identifier.ts'

type MacResolverDeps = Pick<ProbeQueueOptions, 'links' | 'excludeInterfaces' | 'probeSources' | 'log'> &
  Partial<Pick<ProbeQueueOptions, 'clock' | 'openPort'>> &
  Readonly<{ view: SpeakerStateView; membership: MembershipCoordinator | null }>

/**
 * Creates the ARP/NDP probe queue and the MAC resolver. `clock` and `openPort` default to the system's implementations.
 * No socket is opened yet.
 */
export function createProbeReplySenderIdentifier({ view, membership, ...deps }: MacResolverDeps) {
  const { node } = view
  const shared = { clock, openPort: openArpNdpProbeSocket, ...deps, node }
  const probeQueue = new ProbeQueue({ ...shared, liveSpeakers: () => view.members() })

  // Cached because every reply needs it and building it takes milliseconds with a thousand members.
  let macs: ReadonlyMap<string, readonly string[]> | null = null
  membership?.onChange(() => {
    macs = null
  })
  const getPublishedMacs = () => {
    if (!macs) {
      const liveMembers = membership?.speakerList.members().filter(isLiveMember) ?? []
      macs = new Map(liveMembers.map(({ name, meta }) => [name, decodeSpeakerMetadata(meta)?.macs ?? []]))
    }
    return macs
  }

  const nodes = () => view.configuration.model?.nodes ?? new Map()
  return {
    probeQueue,
    macResolver: new ProbeReplySenderIdentifier({
      ...shared,
      probeQueue,
      nodes,
      getPublishedMacs,
      isMigrating: () => membership?.speakerList.isMigrating ?? false,
      findGateway: findGatewayByMac,
    }),
  }
}
