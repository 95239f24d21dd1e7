// SPDX-License-Identifier: Apache-2.0
/** Keeps a node from announcing the InternalIP of another Node, which would divert that Node's own traffic. */
import type { ConfigModel } from '../model/config/config-model.ts'
import { formatIp } from '../net/ip.ts'

/** The names of the Nodes that have each InternalIP. Behind NAT, as in Vagrant, several Nodes have the same one. */
const INDEX_CACHE = new WeakMap<ConfigModel['nodes'], ReadonlyMap<string, readonly string[]>>()

/**
 * Returns why a node must not announce these addresses (in canonical form), as a phrase that follows the node's name.
 * An address is forbidden if it is the InternalIP of another Node, unless this node has the same InternalIP. Returns
 * null if no address is forbidden.
 */
export function checkNodeAddresses(node: string, ips: Iterable<string>, { nodes }: ConfigModel): string | null {
  const index = INDEX_CACHE.get(nodes) ?? indexByAddress(nodes)
  for (const ip of ips) {
    const owners = index.get(ip)
    if (owners && !owners.includes(node)) return `may not announce the address of Node ${owners[0]}`
  }
  return null
}

function indexByAddress(nodes: ConfigModel['nodes']): ReadonlyMap<string, readonly string[]> {
  const index = new Map<string, readonly string[]>()
  for (const { name, addresses } of nodes.values()) {
    for (const ip of addresses.map(formatIp)) index.set(ip, [...(index.get(ip) ?? []), name])
  }

  INDEX_CACHE.set(nodes, index)
  return index
}
