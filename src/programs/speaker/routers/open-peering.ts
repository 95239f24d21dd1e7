// SPDX-License-Identifier: Apache-2.0
/** Creates the BGP session reconciler with the host's real sockets, clock and BFD fast path. */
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

/** The speaker's command-line settings for BGP sessions. */
export type PeeringFlags = Pick<PeeringOptions, 'listen' | 'drainMs' | 'ignoreExcludeLabel' | 'drainOnCordon'>

type Surroundings = 'sockets' | 'listForeignConnections' | 'openRouters' | 'openReflex' | 'clock' | 'random'

/**
 * Creates and starts the BGP session reconciler. Opens no socket until there is a peer, except the --bgp-listen port.
 * Rejects with an OperationalError if that port cannot be opened.
 */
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

/** Extracts the BGP session settings from the speaker's flags. */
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
