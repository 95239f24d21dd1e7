// SPDX-License-Identifier: Apache-2.0
/**
 * Checks from this node's network interfaces whether connection forwarding can work, and which nodes are directly
 * reachable.
 */

import type { Node } from '../../../model/node/node.ts'
import { findUnsupportedDataPlane } from '../../../net/data-plane.ts'
import type { Ip, IpFamily } from '../../../net/ip.ts'
import type { Link } from '../../../net/links.ts'
import { findOnLinkInterface } from '../../../net/on-link.ts'

/** A Node and its address on a network that is directly attached to this node. */
export type OnLinkNode = Readonly<{ name: string; address: Ip }>

/**
 * Result of checking the local links for connection forwarding: the on-link nodes by IP family. If forwarding cannot
 * work, `disabledReason` holds a message fragment and no nodes are listed.
 */
export type ForwardingLinkCheck = Readonly<Record<IpFamily, readonly OnLinkNode[]> & { disabledReason: string | null }>

const disable = (disabledReason: string): ForwardingLinkCheck => ({ ipv4: [], ipv6: [], disabledReason })

/**
 * Returns the network interfaces over which packets of established connections can be forwarded to other nodes. Tunnels
 * such as WireGuard are excluded, because they carry only packets for the addresses of their endpoints.
 */
export function listForwardingLinks(links: readonly Link[]): readonly Link[] {
  return links.filter(({ mac, noArp, addresses }) => mac !== null && !noArp && addresses.length > 0)
}

/**
 * Returns the Nodes with an InternalIP on a link of `node`, including `node` itself, sorted by address, or the reason
 * why connection forwarding cannot work.
 */
export function checkForwardingLinks(
  node: string,
  nodes: ReadonlyMap<string, Node>,
  links: readonly Link[],
): ForwardingLinkCheck {
  const dataPlane = findUnsupportedDataPlane(links)
  if (dataPlane !== null) return disable(dataPlane)

  const forwardingLinks = listForwardingLinks(links)
  const listLinkedNodes = (family: IpFamily) => {
    const found = [...nodes.values()].flatMap(({ name, addresses }) => {
      const ip = addresses.find((address) => address.family === family && findOnLinkInterface(address, forwardingLinks))
      return ip ? { name, ip } : []
    })
    return found.toSorted((a, b) => Number(a.ip.bits - b.ip.bits)).map(({ name, ip }) => ({ name, address: ip }))
  }
  const ipv4 = listLinkedNodes('ipv4')
  const ipv6 = listLinkedNodes('ipv6')

  const isAlone = nodes.size > 1 && [...ipv4, ...ipv6].every(({ name }) => name === node)
  return isAlone
    ? disable('no other node has its InternalIP in a network of this node')
    : { ipv4, ipv6, disabledReason: null }
}
