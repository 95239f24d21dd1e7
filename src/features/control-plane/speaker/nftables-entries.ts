// SPDX-License-Identifier: Apache-2.0
/** Builds the entries of the nftables agent's control-plane table. native/control-plane.c has its rules. */
import type { Ip } from '../../../net/ip.ts'
import { encodeIpToBytes } from '../../../net/ip-bytes.ts'
import type { TableEntry } from '../../../nftables-agent/agent-protocol.ts'

/**
 * The types of `enum control_plane_type` in native/records.h. `address` is the VIP, with the address that answers its
 * echo requests. `port` is a port of the VIP, with its target. `proxyPort` is a port of this node that accepts only
 * connections to the VIP.
 */
const TYPES = { address: 0, port: 1, proxyPort: 2 } as const

/** A port of the VIP, the port of this node that receives its new connections, and the port of its proxy. */
export type ControlPlanePortTarget = Readonly<{ port: number; targetPort: number; proxyPort: number }>

/** Returns the entries that translate the ports of `vip` to ports of `localIp`, which is in the same IP family. */
export function listControlPlaneEntries(vip: Ip, localIp: Ip, ports: readonly ControlPlanePortTarget[]): TableEntry[] {
  const target = encodeIpToBytes(localIp)
  return [
    { type: TYPES.address, ip: vip, values: [target] },
    ...ports.flatMap(({ port, targetPort, proxyPort }) => [
      { type: TYPES.port, ip: vip, port, values: [target, encodePort(targetPort)] },
      { type: TYPES.proxyPort, ip: localIp, port: proxyPort },
    ]),
  ]
}

/** Returns the two bytes of a port in network byte order. */
function encodePort(port: number): Uint8Array {
  return Uint8Array.of(port >> 8, port & 0xff)
}
