// SPDX-License-Identifier: Apache-2.0
import { supportsArp } from '../../l2/interface-filter.ts'
import type { InterfaceNetwork } from '../../l2/interface-networks.ts'
import { MAX_REPORTED_INTERFACES, MAX_REPORTED_NETWORKS } from '../../model/node/node-network.ts'
import type { Link } from '../../net/links.ts'
import { formatCidr } from '../../net/prefix.ts'

/**
 * Builds `status.layer2Interfaces`, from which `explain` tells where an address is not announced. `links` are those that
 * are not excluded. The list is empty if the node has fewer than two usable interfaces.
 */
export function buildLayer2InterfacesStatus(links: Iterable<Link>, networks: readonly InterfaceNetwork[]) {
  const usable = [...links].filter((link) => supportsArp(link) && !link.isHostOnly)
  if (usable.length < 2) return []

  return usable.slice(0, MAX_REPORTED_INTERFACES).map(({ name }) => {
    const prefixes = networks.flatMap((entry) => (entry.name === name ? formatCidr(entry.network) : []))
    return { name, networks: prefixes.slice(0, MAX_REPORTED_NETWORKS) }
  })
}
