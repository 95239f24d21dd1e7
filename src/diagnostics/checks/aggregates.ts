// SPDX-License-Identifier: Apache-2.0
/** Checks that no aggregate route attracts the traffic of a Local Service to a node without one of its endpoints. */

import { createFinding, type Finding } from '../../findings/finding.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import type { BgpAdvertisement } from '../../model/advertisement/advertisement.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { formatList } from '../../model/message-format.ts'
import { ADDRESS_BITS, type Ip, parseIp } from '../../net/ip.ts'
import { formatCidr } from '../../net/prefix.ts'
import { getAggregatePrefix } from '../../plan/bgp-routes.ts'
import { type CheckOutcome, type ClusterSnapshot, type DoctorCheck, summarizeFindings } from './check.ts'

/** A Service with the nodes that announce it by BGP. `isLocal` stands for `externalTrafficPolicy: Local`. */
export type RoutedService = Readonly<{
  service: string
  pool: string | null
  addresses: readonly string[]
  nodes: readonly string[]
  isLocal: boolean
}>

type Aggregate = Readonly<{ ad: BgpAdvertisement; prefix: string; routed: RoutedService }>

export const AGGREGATE_CHECK: DoctorCheck = {
  group: 'services',
  subject: 'Aggregate routes',
  inputs: ['Node', 'ServiceBGPStatus'],
  isInstalled: ({ lintContext }) =>
    lintContext.draft.bgp.some(
      ({ advertisement: ad }) => ad.aggregationLength < ADDRESS_BITS.ipv4 || ad.aggregationLengthV6 < ADDRESS_BITS.ipv6,
    ),
  run: checkAggregates,
}

function checkAggregates({ overview, lintContext, localServices, mayBgpBeSampled }: ClusterSnapshot): CheckOutcome {
  if (!localServices?.size) return { notApplicable: 'no Service has externalTrafficPolicy Local' }
  if (mayBgpBeSampled) {
    const reason = 'in a cluster of this size, not every node reports its routes'
    return { notApplicable: reason, notChecked: ['Aggregate routes are not checked in a cluster of this size.'] }
  }

  // Nodes in maintenance are ignored, because a speaker that has just started has reported only some of its routes.
  const inMaintenance = new Set(overview.nodes.flatMap(({ name, maintenance }) => (maintenance ? name : [])))
  const services = overview.services.map(({ service, pool, addresses, announcers }) => {
    const nodes = (announcers ?? []).flatMap(({ node, protocol }) => (protocol === 'bgp' ? node : []))
    const isLocal = localServices.has(service)
    return { service, pool, addresses, isLocal, nodes: nodes.filter((node) => !inMaintenance.has(node)) }
  })

  const findings = findAggregatedLocalServices(services, lintContext.draft.model)
  return summarizeFindings(findings, {
    passed: 'none leads to a node without a local endpoint',
    failed: `${formatPluralizedCount(findings.length, 'route leads', 'routes lead')} to nodes without a local endpoint`,
  })
}

/**
 * Returns a warning for each aggregate route that covers a Local Service, if a node announces the route but not that
 * Service.
 */
export function findAggregatedLocalServices(
  services: readonly RoutedService[],
  model: ConfigModel,
): readonly Finding[] {
  const aggregates = services.filter(({ nodes }) => nodes.length > 0).flatMap((routed) => listAggregates(routed, model))
  const groups = Map.groupBy(aggregates, ({ ad, prefix }) => `${ad.name} ${prefix}`)

  return [...groups.values()].flatMap((group): Finding | readonly Finding[] => {
    const [first] = group
    if (!first) return []

    const { ad, prefix } = first
    // A node sends the aggregate route if it announces any Service that the route covers.
    const senders = new Set(group.flatMap(({ routed }) => routed.nodes)).intersection(ad.nodes)

    // A node announces a Local Service only if it has an endpoint, so all other senders drop the Service's traffic.
    const listDroppingNodes = ({ nodes }: RoutedService) => [...senders.difference(new Set(nodes))]
    const affected = group
      .map(({ routed }) => routed)
      .filter((routed) => routed.isLocal && listDroppingNodes(routed).length > 0)
    if (affected.length === 0) return []

    const nodes = [...new Set(affected.flatMap(listDroppingNodes))].toSorted()
    const message =
      `The aggregate route ${prefix} sends traffic to nodes that drop it. ` +
      `The route covers a Service that has externalTrafficPolicy Local and no endpoint on ${formatList(nodes)}. ` +
      `Remove the aggregation length from BGPAdvertisement ${ad.name}, or use externalTrafficPolicy Cluster.`
    return createFinding('aggregateCoversLocalService', message, {
      concerns: [`BGPAdvertisement ${ad.name}`, ...affected.map(({ service }) => `Service ${service}` as const)],
    })
  })
}

/** Lists the aggregates of a Service, except those whose peers also get a more specific route. */
function listAggregates(routed: RoutedService, { bgpByPool, peers }: ConfigModel): readonly Aggregate[] {
  const ads = bgpByPool.get(routed.pool ?? '') ?? []
  const isOverridden = (ad: BgpAdvertisement, ip: Ip) => {
    const moreSpecificAds = ads.filter((other) => getLength(other, ip) > getLength(ad, ip))
    const receivers = peers.filter(({ name }) => selectsPeer(ad, name))
    return receivers.every(({ name }) => moreSpecificAds.some((other) => selectsPeer(other, name)))
  }

  const ips = routed.addresses.flatMap((address) => parseIp(address) ?? [])
  return ips.flatMap((ip) => {
    const aggregating = ads.filter((ad) => getLength(ad, ip) < ADDRESS_BITS[ip.family] && !isOverridden(ad, ip))
    return aggregating.map((ad) => ({ ad, prefix: formatCidr(getAggregatePrefix(ip, ad)), routed }))
  })
}

function getLength({ aggregationLength, aggregationLengthV6 }: BgpAdvertisement, { family }: Ip): number {
  return family === 'ipv4' ? aggregationLength : aggregationLengthV6
}

function selectsPeer({ peers }: BgpAdvertisement, name: string): boolean {
  return peers.size === 0 || peers.has(name)
}
