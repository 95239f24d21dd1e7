// SPDX-License-Identifier: Apache-2.0
/**
 * Compares where each address is announced before and after the switch. Every node that may announce counts, because
 * a failover moves the address.
 */
import type { ConfigModel } from '../../../model/config/config-model.ts'
import { matchesAnySelector } from '../../../model/label-selector.ts'
import { formatList } from '../../../model/message-format.ts'
import { isNodeExcluded } from '../../../model/node/node.ts'
import type { Service } from '../../../model/service/service.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import { buildPeerRoutes } from '../../../plan/bgp-routes.ts'
import { findServiceAdvertisements } from '../../../plan/eligibility.ts'
import type { SourceService } from './source-services.ts'
import { ALL_INTERFACES, type Protocol, type Translation } from './translation.ts'

/** Addresses of a Service whose announcement would end or widen. */
export type AnnouncementChange = Readonly<{ service: string; addresses: readonly string[]; reason: string }>

/** The nodes that may announce an address on one interface or to one peer. */
type Scope = Readonly<{ protocol: Protocol | null; target: string; nodes: ReadonlySet<string> }>

/** Returns the announcements that would widen, and adds a note for each that would narrow. */
export function compareAnnouncements(
  translation: Translation,
  services: readonly SourceService[],
  { model, ignoreExcludeLabel }: Readonly<{ model: ConfigModel; ignoreExcludeLabel: true | null }>,
): readonly AnnouncementChange[] {
  if (translation.oldAnnouncements.length === 0) return []

  const nodes = [...model.nodes.values()]
  const excluded = new Set(nodes.filter((node) => isNodeExcluded(node, ignoreExcludeLabel)).map(({ name }) => name))
  // A use is one address of one Service, with the scopes in which the old load balancer announces it.
  const uses = services.flatMap(({ service, root, addresses }) =>
    addresses.map((ip) => ({ service, root, ip, before: listOldScopes(translation, { service, ip, model }) })),
  )
  const usesByAddress = Map.groupBy(uses, ({ ip }) => formatIp(ip))

  const widened: AnnouncementChange[] = []
  for (const [address, sharers] of usesByAddress) {
    const scopesOfAllSharers = sharers.flatMap(({ before }) => before)
    for (const { service, root, ip, before } of sharers) {
      const pool = model.poolIndex.find(ip)?.name ?? ''
      const isPartOfSwitch = before.length > 0 || translation.findSource('IPAddressPool', pool)
      if (!isPartOfSwitch) continue

      const after = listNewScopes(pool, { service, ip, model }).map((scope) => ({
        ...scope,
        nodes: scope.nodes.difference(excluded),
      }))

      // The loss of a whole protocol is reported with its reason (simulate-switch.ts).
      const remaining = before.filter(({ protocol }) => after.some((scope) => scope.protocol === protocol))
      const removed = describeDifference(translation, remaining, after)
      if (removed) translation.review(root, `${address} would no longer be announced ${removed}`)

      // Several Services may share the address. An announcement counts as new only if none of these Services was
      // announced there before.
      const added = describeDifference(translation, after, scopesOfAllSharers)
      if (added) widened.push({ service: service.key, addresses: [address], reason: `newly announced ${added}` })
    }
  }
  return widened
}

type ScopeInput = Readonly<{ service: Service; ip: Ip; model: ConfigModel }>

function listOldScopes({ oldAnnouncements }: Translation, { service, ip, model }: ScopeInput): readonly Scope[] {
  return oldAnnouncements.flatMap(({ protocol, addresses, selects, nodes: selectors, listTargets }) => {
    if (addresses !== 'loadBalancer' || !selects(service)) return []
    const selected = model.nodes.values().filter(({ labels }) => matchesAnySelector(selectors, labels))
    const nodes = new Set(selected.map(({ name }) => name))
    return listTargets(service, ip.family).map((target) => ({ protocol, target, nodes }))
  })
}

function listNewScopes(pool: string, { service, ip, model }: ScopeInput): readonly Scope[] {
  const { l2, bgp } = findServiceAdvertisements(service, pool, { model })

  const links = l2.flatMap(({ interfaces, nodes }) => {
    const targets = interfaces.length > 0 ? interfaces : [ALL_INTERFACES]
    return targets.map((target): Scope => ({ protocol: 'layer2', target, nodes }))
  })

  const sessions = model.peers.flatMap((peer) => {
    const target = peer.address ? formatIp(peer.address) : (peer.interface ?? '')
    const ads = bgp.filter((ad) => buildPeerRoutes(peer, { ads: [ad], ips: [ip] }).length > 0)
    return ads.map(({ nodes }): Scope => ({ protocol: 'bgp', target, nodes: nodes.intersection(peer.nodes) }))
  })

  return [...links, ...sessions]
}

/**
 * Describes the part of `scopes` that `others` do not cover, such as `on eth1 by node-2; to peer 192.0.2.1 by node-3`.
 * Returns '' if everything is covered.
 */
function describeDifference(translation: Translation, scopes: readonly Scope[], others: readonly Scope[]): string {
  const clauses = scopes.flatMap(({ protocol, target, nodes }) => {
    const covering = others.filter(
      (other) => other.protocol === protocol && [target, ALL_INTERFACES].includes(other.target),
    )
    const uncovered = covering.reduce((remaining, other) => remaining.difference(other.nodes), nodes)
    if (uncovered.size === 0) return []

    // Without Nodes in the input, the names are those of stand-ins.
    const names = translation.nodes.length > 0 ? formatList([...uncovered].toSorted()) : 'some nodes'
    const preposition = protocol === 'bgp' ? 'to peer' : 'on'
    return `${preposition} ${target} by ${names}`
  })
  return [...new Set(clauses)].toSorted().join('; ')
}
