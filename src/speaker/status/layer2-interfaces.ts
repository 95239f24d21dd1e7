// SPDX-License-Identifier: Apache-2.0
import { createFinding, type Finding } from '../../findings/finding.ts'
import { hasAddress } from '../../l2/fallback-interfaces.ts'
import type { FallbackUse } from '../../l2/fallback-responder.ts'
import { supportsArp } from '../../l2/interface-filter.ts'
import type { InterfaceNetwork } from '../../l2/interface-networks.ts'
import { formatList } from '../../model/message-format.ts'
import { MAX_REPORTED_INTERFACES, MAX_REPORTED_NETWORKS } from '../../model/node/node-network.ts'
import type { Link } from '../../net/links.ts'
import { formatCidr } from '../../net/prefix.ts'

/** Matches the devices of overlays and CNI plugins that have no address by design. */
const CNI_INTERFACE_PATTERN = /cali|cilium|genev|vxlan|ovn|ovs/

/**
 * Builds `status.layer2Interfaces`, from which `explain` and `simulate --cluster` tell where an address is announced.
 * `links` are those that are not excluded.
 */
export function buildLayer2InterfacesStatus(links: Iterable<Link>, networks: readonly InterfaceNetwork[]) {
  const usable = [...links].filter((link) => supportsArp(link) && !link.isHostOnly)

  return usable.slice(0, MAX_REPORTED_INTERFACES).map(({ name }) => {
    const prefixes = networks.flatMap((entry) => (entry.name === name ? formatCidr(entry.network) : []))
    return { name, networks: prefixes.slice(0, MAX_REPORTED_NETWORKS) }
  })
}

/**
 * Returns the note `fallbackInterface`, if it applies. It names each fallback interface on which a client has been
 * answered, and each that looks as if it were meant for clients. `links` are those that are not excluded, by name.
 */
export function noteFallbackInterfaces(fallbacks: readonly FallbackUse[], links: ReadonlyMap<string, Link>): Finding[] {
  const names = fallbacks.flatMap(({ name, hasClients }) => (hasClients || isSpareCard(name, links) ? name : []))
  if (names.length === 0) return []

  const message = `On ${formatList(names.toSorted())}, Layer 2 addresses are not announced, and only repeated ARP/NDP requests are answered, because the node is not in the network of the addresses there. Clients there wait a second longer, and follow a failover only when their neighbor cache expires. To serve them fully, list all interfaces that have clients in spec.interfaces of each L2Advertisement. If no client is there, nothing needs to change.`
  return [createFinding('fallbackInterface', message)]
}

/** Reports whether a link has no address at all, and no other evident purpose. */
function isSpareCard(name: string, links: ReadonlyMap<string, Link>): boolean {
  const link = links.get(name)
  if (!link || link.isHostOnly || CNI_INTERFACE_PATTERN.test(name)) return false
  if (hasAddress(link, 'arp') || hasAddress(link, 'ndp')) return false

  // A VLAN is created after its trunk, whose MAC address it inherits.
  const isVlanOfLink = (other: Link) => other.mac === link.mac && other.index > link.index && supportsArp(other)
  return !links.values().some(isVlanOfLink)
}
