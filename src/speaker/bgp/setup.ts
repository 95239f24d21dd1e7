// SPDX-License-Identifier: Apache-2.0
/** Creates the BGP session reconciler with the host's real sockets, clock and BFD fast path. */

import type { SpeakerFlags } from '../../flags/daemon-flags.ts'
import { systemClock } from '../../lib/clock.ts'
import { generateSecureRandom } from '../../lib/secure-random.ts'
import { formatIp } from '../../net/ip.ts'
import type { SocketAddress } from '../../net/socket-interfaces.ts'
import { startBfdFastPath } from '../../os/bfd-fast-path.ts'
import { createBgpSocketFactory } from '../../os/bgp-sockets.ts'
import { listOtherProcessTcpConnections } from '../../os/other-process-tcp-connections.ts'
import { createRouterDiscovery } from '../../os/router-discovery.ts'
import { BgpSessionReconciler } from './session-reconciler.ts'
import type { BgpSessionReconcilerOptions } from './session-reconciler-options.ts'

/** The speaker's command-line settings for BGP sessions. */
export type BgpFlags = Pick<BgpSessionReconcilerOptions, 'listen' | 'drainMs' | 'ignoreExcludeLabel' | 'drainOnCordon'>

type SystemDeps = 'sockets' | 'listForeignConnections' | 'openRouters' | 'openFastPath' | 'clock' | 'random'

/**
 * Creates and starts the BGP session reconciler. Opens no socket until there is a peer, except the --bgp-listen port.
 * Rejects with an OperationalError if that port cannot be opened.
 */
export async function startBgpSessions(
  options: Omit<BgpSessionReconcilerOptions, SystemDeps>,
): Promise<BgpSessionReconciler> {
  const { links, log } = options
  const reconciler = new BgpSessionReconciler({
    ...options,
    sockets: createBgpSocketFactory(),
    listForeignConnections: listOtherProcessTcpConnections,
    openRouters: () =>
      createRouterDiscovery({
        links,
        clock: systemClock,
        random: Math.random,
        isSpeaker: true,
        onError: (error) => log.warn(error.message, { event: 'routerDiscoveryFailed' }),
      }),
    openFastPath: () => startBfdFastPath(),
    clock: systemClock,
    random: generateSecureRandom,
  })
  await reconciler.start()
  return reconciler
}

/** Extracts the BGP session settings from the speaker's flags. */
export function getBgpFlags(flags: SpeakerFlags): BgpFlags {
  const listen = flags['bgp-listen']
  const listenAddress: SocketAddress | null = listen && {
    address: listen.address ? formatIp(listen.address) : '::',
    port: listen.port,
  }
  return {
    listen: listenAddress,
    drainMs: flags['bgp-drain-time'],
    ignoreExcludeLabel: flags['ignore-exclude-lb'],
    drainOnCordon: flags['drain-on-cordon'],
  }
}
