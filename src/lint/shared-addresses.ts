// SPDX-License-Identifier: Apache-2.0
/** Lint rule for Services that share an address, but whose L2Advertisements have no node in common. */

import type { ConfigModel } from '../model/config/config-model.ts'
import { formatList, getNames } from '../model/message-format.ts'
import { mayShareAddress } from '../model/service/compatibility.ts'
import type { Service } from '../model/service/service.ts'
import { findServiceAdvertisements, resolveAssignedAddresses } from '../plan/eligibility.ts'

/**
 * Returns the message of the warning `sharedIPNodeMismatch` for each affected Service. One node announces an address,
 * so it must be selected for all Services that share it. Addresses are read from the status.
 */
export function lintSharedAddresses(services: readonly Service[], model: ConfigModel): ReadonlyMap<Service, string> {
  const uses = services.filter(mayShareAddress).flatMap((service) => {
    const assigned = resolveAssignedAddresses(service, model)
    if (!assigned.ok) return []

    // A Service for which no node is selected takes no part in the election.
    const ads = findServiceAdvertisements(service, assigned.pool.name, { model }).l2.filter(({ nodes }) => nodes.size)
    return ads.length > 0 ? Array.from(assigned.ips.keys(), (ip) => ({ service, ads, ip })) : []
  })

  const messages = new Map<Service, string>()
  for (const [ip, sharers] of Map.groupBy(uses, (use) => use.ip)) {
    const isSelectedForAll = (node: string) => sharers.every(({ ads }) => ads.some(({ nodes }) => nodes.has(node)))
    if (model.nodes.keys().some(isSelectedForAll)) continue

    const adNames = new Set(sharers.flatMap(({ ads }) => getNames(ads)))
    const message = `Not all Services that share ${ip} can be announced, because L2Advertisements ${formatList([...adNames].toSorted())} select no node for all of them. Make the same advertisements select all of these Services.`
    for (const { service } of sharers) messages.set(service, message)
  }
  return messages
}
