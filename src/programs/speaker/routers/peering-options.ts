// SPDX-License-Identifier: Apache-2.0
/** What `Peering` needs of its node, and its flags. */
import type { BfdReflex } from '../../../lib/bfd-reflex.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Ip } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import type { Links } from '../../../lib/net.ts'
import type { ForeignConnection, PeerSockets } from '../../../lib/peer-sockets.ts'
import type { Routers } from '../../../lib/routers.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import type { Peer } from '../../../model/peer.ts'

export type PeeringOptions = Readonly<{
  node: string
  links: Links
  sockets: PeerSockets
  /** The established TCP connections of other processes with these addresses. Throws a Fault if it cannot tell. */
  listForeignConnections(remotes: readonly Ip[]): readonly ForeignConnection[]
  /** Called for the first peer that is named by its interface. */
  openRouters(): Routers
  /** Called for the first peer with a BFD profile. */
  openReflex(): BfdReflex
  clock: Clock
  /** In [0, 1), and hard to guess. */
  random: () => number
  log: Log
  /** --bgp-listen; null: routers cannot connect to us. */
  listen: SocketAddress | null
  /** --bgp-drain-time. */
  drainMs: number
  ignoreExcludeLabel: boolean | null
  /** --drain-on-cordon. */
  drainOnCordon: boolean
  /** Whether no other speaker will start on this node. Called when this one stops. */
  isRemoved?: (() => Promise<boolean>) | undefined
  /** Whether this router has a session with a speaker whose OPEN had no capabilities. Never rejects. */
  tookBareOpen?: ((peer: Peer) => Promise<boolean>) | undefined
}>
