// SPDX-License-Identifier: Apache-2.0
/** Dependencies and command-line settings of the BGP session reconciler. */
import type { BfdFastPath } from '../../../lib/bfd-reflex.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Ip } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import type { LinkMonitor } from '../../../lib/net.ts'
import type { BgpSockets, ForeignConnection } from '../../../lib/peer-sockets.ts'
import type { RouterDiscovery } from '../../../lib/routers.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import type { Peer } from '../../../model/peer.ts'

export type BgpSessionReconcilerOptions = Readonly<{
  node: string
  links: LinkMonitor
  sockets: BgpSockets
  /**
   * Lists other processes' established TCP connections to these addresses. Throws an OperationalError if they cannot be
   * listed.
   */
  listForeignConnections(remotes: readonly Ip[]): readonly ForeignConnection[]
  /** Opens the router advertisement listener. Called for the first unnumbered peer. */
  openRouters(): RouterDiscovery
  /** Opens the BFD fast path. Called for the first peer with a BFD profile. */
  openFastPath(): BfdFastPath
  clock: Clock
  /** Returns a cryptographically secure random number in [0, 1). */
  random: () => number
  log: Log
  /** Address for incoming BGP connections (--bgp-listen); null if the speaker does not accept them. */
  listen: SocketAddress | null
  /** How long routes are drained before they are withdrawn (--bgp-drain-time). */
  drainMs: number
  ignoreExcludeLabel: boolean | null
  /** Whether a cordoned node drains its routes (--drain-on-cordon). */
  drainOnCordon: boolean
  /** Resolves to true if no other speaker will start on this node. Called at shutdown. */
  isRemoved?: (() => Promise<boolean>) | undefined
  /** Resolves to true if this router has a session with a speaker whose OPEN had no capabilities. Never rejects. */
  acceptedOpenWithoutCapabilities?: ((peer: Peer) => Promise<boolean>) | undefined
}>
