// SPDX-License-Identifier: Apache-2.0
/** Opens the sessions with routers on this machine's network. */
import { systemClock } from '../../../lib/clock.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { unguessable } from '../../../lib/unguessable.ts'
import { openBfdReflex } from '../../../os/bfd-reflex.ts'
import { openPeerSockets } from '../../../os/peer-sockets.ts'
import { openRouters } from '../../../os/routers.ts'
import { listForeignConnections } from '../../../os/tcp-connections.ts'
import type { SpeakerFlags } from '../../flags/daemon-flags.ts'
import { Peering } from './peering.ts'
import type { PeeringOptions } from './peering-options.ts'

/** The flags for BGP. */
export type PeeringFlags = Pick<PeeringOptions, 'listen' | 'drainMs' | 'ignoreExcludeLabel' | 'drainOnCordon'>

type Surroundings = 'sockets' | 'listForeignConnections' | 'openRouters' | 'openReflex' | 'clock' | 'random'

/** Opens nothing before there is a peer, except the port of --bgp-listen. Rejects with a Fault if that fails. */
export async function openPeering(options: Omit<PeeringOptions, Surroundings>): Promise<Peering> {
  const { links, log } = options
  const peering = new Peering({
    ...options,
    sockets: openPeerSockets(),
    listForeignConnections,
    openRouters: () =>
      openRouters({
        links,
        clock: systemClock,
        random: Math.random,
        onFault: (fault) => log.warn(fault.message, { event: 'routersNotHeard' }),
      }),
    openReflex: () => openBfdReflex(),
    clock: systemClock,
    random: unguessable,
  })
  await peering.start()
  return peering
}

/** The flags of a speaker that concern its sessions. */
export function peeringFlags(flags: SpeakerFlags): PeeringFlags {
  const listen = flags['bgp-listen']
  const place: SocketAddress | null = listen && {
    address: listen.address ? formatIp(listen.address) : '::',
    port: listen.port,
  }
  return {
    listen: place,
    drainMs: flags['bgp-drain-time'],
    ignoreExcludeLabel: flags['ignore-exclude-lb'],
    drainOnCordon: flags['drain-on-cordon'],
  }
}
