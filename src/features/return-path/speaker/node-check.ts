// SPDX-License-Identifier: Apache-2.0
import { createFinding, type Finding } from '../../../findings/finding.ts'
import { filterExcludedLinks } from '../../../l2/interface-filter.ts'
import type { Peer } from '../../../model/peer/peer.ts'
import type { LinkMonitor } from '../../../net/links.ts'
import { hasSpecificGatewayRoute } from '../../../os/procfs.ts'
import type { SpeakerComponents } from '../../../speaker/feature.ts'
import {
  type AsymmetricPool,
  describeAsymmetricPools,
  findAsymmetricPools,
  type NodeRouting,
} from './asymmetric-pools.ts'

/** Checks this node for pools whose replies leave by another interface than their requests arrive on. */
export function checkReturnPaths({
  node,
  namespace,
  speaker,
  links,
  excludeInterfaces,
}: SpeakerComponents): readonly Finding[] {
  const local = [...filterExcludedLinks(links.list(), excludeInterfaces).values()]
  const { model } = speaker.view.configuration
  // With a single interface, replies cannot leave by another one.
  if (!model || local.length < 2) return []

  const pools = findAsymmetricPools({ node, model, links: local, routing: readRouting(links) })
  return listAsymmetryFindings(pools, namespace)
}

/** Returns at most two findings: one for the pools where all clients are affected, and one for the others. */
export function listAsymmetryFindings(pools: readonly AsymmetricPool[], namespace: string): readonly Finding[] {
  return (['asymmetricReturnPath', 'poolOnSecondaryInterface'] as const).flatMap((code) => {
    const affectsAll = code === 'asymmetricReturnPath'
    const selected = pools.filter(({ paths }) => paths.some((path) => path.affectsAllClients) === affectsAll)
    const failure = describeAsymmetricPools(selected, namespace)
    return failure ? { ...createFinding(code, failure.message), ...failure } : []
  })
}

/** Reads the routes of this node. Each further lookup is sent to the kernel once, however many pools need it. */
export function readRouting(links: LinkMonitor): NodeRouting {
  const peerRoutes = new Map<Peer, ReturnType<NodeRouting['lookUpPeer']>>()
  const specificRoutes = new Map<string, boolean>()
  return {
    defaultRoutes: links.listDefaultRoutes() ?? [],
    lookUpPeer(peer) {
      const { address: to, sourceAddress: from, vrf: device } = peer
      if (!peerRoutes.has(peer)) peerRoutes.set(peer, to && links.lookUpRoute({ to, from, device }))
      return peerRoutes.get(peer) ?? null
    },
    hasSpecificGatewayRoute(link, family) {
      const key = `${family} ${link}`
      return specificRoutes.getOrInsertComputed(key, () => hasSpecificGatewayRoute(link, family))
    },
  }
}
