// SPDX-License-Identifier: Apache-2.0
import { systemClock as clock } from '../../../lib/clock.ts'
import { openProbeSocket } from '../../../os/answer-port.ts'
import { findGatewayByMac } from '../../../os/kernel-readings.ts'
import type { MembershipComponents } from '../ring/open-membership.ts'
import { decodeSpeakerMetadata } from '../ring/ring-metadata.ts'
import { isLiveMember } from '../ring/ring-search.ts'
import type { SpeakerSnapshot } from '../speaker-view.ts'
import { ProbeQueue, type ProbeQueueOptions } from './questions.ts'
import { MacResolver } from './stations.ts'

type MacResolverDeps = Pick<ProbeQueueOptions, 'links' | 'excludeInterfaces' | 'probeSources' | 'log'> &
  Partial<Pick<ProbeQueueOptions, 'clock' | 'openPort'>> &
  Readonly<{ view: SpeakerSnapshot; membership: MembershipComponents | null }>

/**
 * Creates the ARP/NDP probe queue and the MAC resolver. `clock` and `openPort` default to the system's implementations.
 * No socket is opened yet.
 */
export function createMacResolver({ view, membership, ...deps }: MacResolverDeps) {
  const { node } = view
  const shared = { clock, openPort: openProbeSocket, ...deps, node }
  const probeQueue = new ProbeQueue({ ...shared, liveSpeakers: () => view.members() })
  // Cached because every reply needs it and building it takes milliseconds with a thousand members.
  let macs: ReadonlyMap<string, readonly string[]> | null = null
  membership?.onChange(() => (macs = null))
  const getPublishedMacs = () => {
    macs ??= new Map(
      membership?.speakerList
        .members()
        .filter(isLiveMember)
        .map(({ name, meta }) => [name, decodeSpeakerMetadata(meta)?.macs ?? []]),
    )
    return macs
  }
  const nodes = () => view.configuration.model?.nodes ?? new Map()
  return {
    probeQueue,
    macResolver: new MacResolver({ ...shared, probeQueue, nodes, getPublishedMacs, findGateway: findGatewayByMac }),
  }
}
