// SPDX-License-Identifier: Apache-2.0

import type { Finding } from '../../diagnostics/finding.ts'
import { filterExcludedLinks } from '../../l2/interface-filter.ts'
import type { Peer } from '../../model/peer.ts'
import type { LinkMonitor } from '../../net/links.ts'
import { hasSpecificGatewayRoute, hasStrictRpFilter, readDefaultRouteInterface } from '../../os/procfs.ts'
import { dumpDefaultRoutes } from '../../os/routes.ts'
import { listRequiredInterfaces, listUnusableInterfaces } from '../layer2/unusable-interfaces.ts'
import { decodeSpeakerMetadata } from '../membership/node-meta.ts'
import type { SpeakerComponents } from '../reported-component-types.ts'
import { findAsymmetricPools, type NodeRouting } from './asymmetric-pools.ts'
import { type NodeCheckInput, type OtherSpeakerConnectivity, runNodeChecks } from './checks.ts'

/**
 * Runs the node checks on the current state of this node and returns their findings. `listenerConflicts` has a message
 * for each TCP port that is already in use, and `namespace` is that of the configuration.
 */
export function collectNodeFindings(
  parts: SpeakerComponents,
  listenerConflicts: readonly string[],
  namespace: string,
): readonly Finding[] {
  const { speaker, responder, membership, bgpAnnouncer, links, excludeInterfaces } = parts
  const { node, configuration } = speaker.view
  const local = [...filterExcludedLinks(links.list(), excludeInterfaces).values()]
  const addressedLinks = local.filter(({ addresses }) => addresses.length > 0)
  const strictLinks = new Set(addressedLinks.map(({ name }) => name).filter(hasStrictRpFilter))
  const { model } = configuration
  const asymmetric =
    model && local.length > 1 ? findAsymmetricPools({ node, model, links: local, routing: readRouting(links) }) : []
  return runNodeChecks({
    node,
    model,
    links: local,
    l2Disabled: parts.l2Disabled,
    unusable: model ? listUnusableInterfaces(listRequiredInterfaces(model, node), responder) : [],
    memberlist: membership && buildMemberlistInput(membership),
    // The routing table can be large, so it is read only when the result is needed.
    kernel: {
      strictLinks,
      defaultLink: strictLinks.size > 0 && addressedLinks.length > 1 ? readDefaultRouteInterface() : null,
    },
    asymmetry: { namespace, pools: asymmetric },
    bgpConflicts: bgpAnnouncer.stats.conflicts?.() ?? new Map(),
    bgpConflictCheckFailure: bgpAnnouncer.stats.conflictCheckFailure?.() ?? null,
    gateways: parts.nftables?.returnPath?.listGateways(),
    portConflicts: [...listenerConflicts, ...(membership?.portConflicts ?? [])],
  })
}

/** Reads the routes of this node. Each further lookup is sent to the kernel once, however many pools need it. */
export function readRouting(links: LinkMonitor): NodeRouting {
  const peerRoutes = new Map<Peer, ReturnType<NodeRouting['lookUpPeer']>>()
  const specificRoutes = new Map<string, boolean>()
  return {
    defaultRoutes: dumpDefaultRoutes(links.list()) ?? [],
    lookUpPeer(peer) {
      const { address: to, sourceAddress: from, vrf: device } = peer
      if (!peerRoutes.has(peer)) peerRoutes.set(peer, to && links.lookUpRoute({ to, from, device }))
      return peerRoutes.get(peer) ?? null
    },
    hasSpecificGatewayRoute(link, family) {
      const found = specificRoutes.get(`${family} ${link}`) ?? hasSpecificGatewayRoute(link, family)
      specificRoutes.set(`${family} ${link}`, found)
      return found
    },
  }
}

function buildMemberlistInput({
  speakerList,
  config,
}: NonNullable<SpeakerComponents['membership']>): NodeCheckInput['memberlist'] {
  const peerSpeakers = speakerList
    .listLivePeers()
    .map(({ name, address, meta, reachableVia }): OtherSpeakerConnectivity => {
      const bfdState = speakerList.getBfdState(name)
      const mtu = decodeSpeakerMetadata(meta)?.mtu ?? 0
      const isUdpBlocked = reachableVia?.way === 'tcp'
      return { name, address, mtu, isBfdUp: bfdState === null ? null : bfdState === 'Up', isUdpBlocked }
    })
  const { address, port } = config.bind
  return {
    address,
    port,
    bfdPort: config.bfd?.port ?? 0,
    peerSpeakers,
    unreachable: speakerList.listMissing(),
    hasKeyMismatch: speakerList.hasKeyMismatch,
  }
}
