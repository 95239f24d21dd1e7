// SPDX-License-Identifier: Apache-2.0
/** Lists the addresses of this node that are not in its Node object, so that the controller does not allocate them. */

import type { ConfigModel } from '../../model/config/config-model.ts'
import { type InterfaceAddress, MAX_REPORTED_INTERFACE_ADDRESSES } from '../../model/node/node-network.ts'
import { compareIp, formatIp, type Ip, parseIp } from '../../net/ip.ts'
import type { Link } from '../../net/links.ts'
import { isLoopback } from '../../net/prefix.ts'

/**
 * Dummy interfaces to which kube-proxy in IPVS mode and kube-router assign every Service address, removing it only some
 * time after the Service is deleted. Addresses on them do not indicate a conflict.
 */
export const SERVICE_PROXY_INTERFACES: ReadonlySet<string> = new Set(['kube-ipvs0', 'kube-dummy-if'])

/**
 * Returns `status.interfaceAddresses` for `node`, sorted by address. `links` holds all interfaces, including those that
 * Layer 2 does not use, because kube-vip in BGP mode puts its address on `lo`. Addresses outside the pools are included
 * so that the controller knows them before their pool is created; they are dropped first if there are too many.
 */
export function listInterfaceAddresses(
  node: string,
  links: readonly Link[],
  { nodes, poolIndex }: Pick<ConfigModel, 'nodes' | 'poolIndex'>,
): readonly InterfaceAddress[] {
  // The Node's own addresses count as seen, because the controller knows them already.
  const seen = new Set(nodes.get(node)?.addresses.map(formatIp))
  const found: { ip: Ip; entry: InterfaceAddress }[] = []
  for (const { name, addresses } of links) {
    if (SERVICE_PROXY_INTERFACES.has(name)) continue

    for (const { address } of addresses) {
      if (seen.has(address)) continue
      seen.add(address)

      const ip = parseIp(address)
      if (ip && !isLoopback(ip)) found.push({ ip, entry: { address, interface: name } })
    }
  }

  const inPools = found.filter(({ ip }) => poolIndex.find(ip) !== undefined)
  const outsidePools = found.filter(({ ip }) => poolIndex.find(ip) === undefined)
  const reported = [...inPools, ...outsidePools].slice(0, MAX_REPORTED_INTERFACE_ADDRESSES)
  return reported.toSorted((a, b) => compareIp(a.ip, b.ip)).map(({ entry }) => entry)
}
