// SPDX-License-Identifier: Apache-2.0
/** Explains a BGP connection from an address that the router probably does not know. */
import type { Node } from '../../model/node/node.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import { isLinkLocal } from '../../net/prefix.ts'

/**
 * Returns text to append to a connection failure message if the source address is not an address of the Node, and ''
 * otherwise. A source address that belongs to the Node is not mentioned, so that nodes with the same failure report the
 * same message.
 */
export function describeUnexpectedSource(address: string, node: Pick<Node, 'name' | 'addresses'> | undefined): string {
  const ip = parseIp(address)
  if (!ip || isLinkLocal(ip)) return ''
  if (!node || node.addresses.length === 0) return ''
  if (node.addresses.map(formatIp).includes(formatIp(ip))) return ''

  const hint = 'Set spec.sourceAddress, or add this address as a neighbor on the router'
  return `. The connection came from ${address}, which is not an address of Node ${node.name}. ${hint}`
}
