// SPDX-License-Identifier: Apache-2.0
/**
 * TCP sockets to and from BGP peers. Packets are sent with TTL 255, which peers with GTSM require and all others
 * accept.
 */
import type { BgpSockets } from '../net/bgp-sockets.ts'
import { dialTcp } from './bgp-tcp-dial.ts'
import { listenForBgpPeers } from './bgp-tcp-listen.ts'

/**
 * Returns the functions that dial and listen for BGP peers. They reject with the errors of `dialTcp` and
 * `listenForBgpPeers`. No socket is opened until one of them is called.
 */
export function createBgpSocketFactory(): BgpSockets {
  return { dial: dialTcp, listen: listenForBgpPeers }
}
