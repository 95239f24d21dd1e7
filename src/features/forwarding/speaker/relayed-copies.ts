// SPDX-License-Identifier: Apache-2.0
/**
 * Decides whether a copy that this node passes on may have changed networks before it arrived. The packet does not show
 * that, and a node without the rules would let it start a flow past the firewall of the client's network.
 */

import type { Ip } from '../../../net/ip.ts'
import { findOnLinkInterface } from '../../../net/on-link.ts'
import { staysInNetwork } from './allowed-interfaces-and-sources.ts'
import type { ForwardingTopology } from './forwarding-targets.ts'
import { type IngressLinkLookupInput, listIngressLinksOfAllNodes, type SiblingLinks } from './ingress-links.ts'

type RelayInput = IngressLinkLookupInput &
  Pick<ForwardingTopology, 'published'> &
  Readonly<{
    /** The interfaces on which the packets for the address arrive at this node. */
    ingress: readonly string[]
    siblings: SiblingLinks
  }>

/** Reports whether the clients of `ip` may reach another node in another network than this node. */
export function mayArriveInOtherNetwork(ip: Ip, input: RelayInput): boolean {
  const { node, l2, links, ingress, siblings, published } = input
  const isOtherNetwork = (link: string | undefined) =>
    !ingress.some((own) => staysInNetwork(own, { egress: [link], siblings }))

  const configured = listIngressLinksOfAllNodes(ip, input)
  if (configured.some((link) => link !== undefined && isOtherNetwork(link))) return true

  // An interface's name says nothing about its network on another node. A subnet does.
  const isRoutedOnLayer2 = l2.length > 0 && findOnLinkInterface(ip, links) === null
  if (!isRoutedOnLayer2 && !configured.includes(undefined)) return false

  // The clients may then arrive in any network of the other node.
  const isElsewhere = (address: Ip) => isOtherNetwork(findOnLinkInterface(address, links)?.link.name)
  return published.entries().some(([name, { addresses }]) => name !== node && addresses.some(isElsewhere))
}
