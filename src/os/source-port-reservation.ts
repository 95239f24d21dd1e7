// SPDX-License-Identifier: Apache-2.0
/** Reserves a TCP port for segments that are sent through a packet socket, of which the kernel knows nothing. */
import type { Ip } from '../net/ip.ts'
import { encodeIpToBytes, mapToIpv6 } from '../net/ip-bytes.ts'
import { createSystemError } from './errors.ts'
import { loadNativeAddon } from './native-addon.ts'
import { openTcpDescriptor } from './tcp-options.ts'

const NO_SCOPE = new Uint8Array(0)

/**
 * Binds a local address and port, so that no connection of this host uses them. Returns the function that releases
 * them. Throws an OperationalError if the port is in use or the address is not local.
 *
 * The socket discards packets with a TTL below 255. The kernel therefore does not answer a SYN-ACK with an RST of its
 * own. Such an RST would follow the kernel's routes and could reach any node.
 */
export function reserveSourcePort(ip: Ip, port: number): () => void {
  const addon = loadNativeAddon()
  const action = 'reserve a TCP port'

  // A temporary socket checks that the port is free. It does not allow sharing, so binding fails if another has it.
  const temporary = openTcpDescriptor(ip.family, action)
  const bindResult = addon.tcpBind(temporary, encodeIpToBytes(mapToIpv6(ip)), port, NO_SCOPE)

  // The port is then held by a sink: a listener on the same address and port that never accepts a connection.
  const sink = bindResult < 0 ? bindResult : addon.tcpOpenSink(temporary)
  addon.tcpClose(temporary)

  if (sink < 0) throw createSystemError(sink, action)
  return () => addon.tcpClose(sink)
}
