// SPDX-License-Identifier: Apache-2.0
/** Lint rule for Services that share an address, but whose L2Advertisements can make them elect different nodes. */

import { getStatusAddresses } from '../../ipam/service-address-index.ts'
import type { L2Advertisement } from '../../model/advertisement/advertisement.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { matchesAnySelector, type Selector } from '../../model/label-selector.ts'
import { formatList, getNames } from '../../model/message-format.ts'
import type { Service } from '../../model/service/service.ts'
import { allowsDifferentBackends, hasAnnotation } from '../../model/service/service-annotations.ts'
import { resolveAssignedAddresses } from '../../plan/eligibility.ts'
import { rankL2Candidates } from '../../plan/l2-election.ts'

/**
 * Returns the message of the warning `sharedIPNodeMismatch` for each affected Service. Each Service elects its
 * announcer among the nodes of its own L2Advertisements. If the Services that share an address rank different nodes,
 * two nodes can answer for that address. Addresses are read from the status.
 */
export function lintSharedAddresses(services: readonly Service[], model: ConfigModel): ReadonlyMap<Service, string> {
  const uses = services.flatMap((service) => {
    if (!hasAnnotation(service, 'allow-shared-ip')) return []
    const assigned = resolveAssignedAddresses(service, model)
    if (!assigned.ok) return []

    const poolAds = model.l2ByPool.get(assigned.pool.name) ?? []
    const ads = poolAds.filter((ad) => matchesAnySelector(ad.serviceSelectors, service.labels))
    return getStatusAddresses(service).map((ip) => ({ service, ads, ip }))
  })

  const messages = new Map<Service, string>()
  for (const [ip, sharers] of Map.groupBy(uses, (use) => use.ip)) {
    const adNames = new Set(sharers.flatMap(({ ads }) => getNames(ads)))
    if (adNames.size < 2) continue

    // With allow-different-backends, the election is among the nodes that all sharers have in common.
    if (sharers.some(({ service }) => allowsDifferentBackends(service))) continue

    // A sharer without candidates adds no announcer, so its empty ranking is ignored.
    const rankings = sharers.map(({ ads }) => listCandidates(ads, ip, model).join())
    const distinctRankings = new Set(rankings.filter((ranking) => ranking !== ''))
    if (distinctRankings.size < 2) continue

    const message = `Two nodes can answer for the shared address ${ip} at the same time. L2Advertisements ${formatList([...adNames].toSorted())} select or prefer different nodes for the Services that share the address. Make the same advertisements select all of these Services.`
    for (const { service } of sharers) messages.set(service, message)
  }
  return messages
}

/**
 * Returns the nodes that the advertisements select, in the order of the election. If no Node is known, each distinct
 * node selector is treated as if it were one node.
 */
function listCandidates(ads: readonly L2Advertisement[], ip: string, model: ConfigModel): readonly string[] {
  if (model.nodes.size === 0 && ads.some((ad) => !ad.unresolvedSelectors)) return ['all']
  const selected = ads.flatMap((ad) => ad.unresolvedSelectors?.map(getSelectorKey) ?? [...ad.nodes])
  return rankL2Candidates({ candidates: [...new Set(selected)], ads, ip })
}

function getSelectorKey({ requirements }: Selector): string {
  return requirements
    .map(({ key, operator, values }) => `${key} ${operator} ${values.toSorted().join()}`)
    .toSorted()
    .join()
}
