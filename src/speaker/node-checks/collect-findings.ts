// SPDX-License-Identifier: Apache-2.0

import type { Finding } from '../../findings/finding.ts'
import { filterExcludedLinks } from '../../l2/interface-filter.ts'
import { hasStrictRpFilter, readDefaultRouteInterface } from '../../os/procfs.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { SpeakerComponents } from '../feature.ts'
import { listRequiredInterfaces, listUnusableInterfaces } from '../standing/unusable-interfaces.ts'
import { type NodeCheckInput, type OtherSpeakerConnectivity, runNodeChecks } from './checks.ts'

/**
 * Runs the node checks on the current state of this node and returns their findings. `listenerConflicts` has a message
 * for each TCP port that is already in use.
 */
export function collectNodeFindings(
  parts: SpeakerComponents,
  listenerConflicts: readonly string[],
): readonly Finding[] {
  const { speaker, responder, membership, bgpAnnouncer, links, excludeInterfaces, extensions } = parts
  const { node, configuration } = speaker.view

  const local = [...filterExcludedLinks(links.list(), excludeInterfaces).values()]
  const addressedLinks = local.filter(({ addresses }) => addresses.length > 0)
  const strictLinks = new Set(addressedLinks.map(({ name }) => name).filter(hasStrictRpFilter))

  // The routing table can be large, so it is read only when the result is needed.
  const needsDefaultLink = strictLinks.size > 0 && addressedLinks.length > 1
  const defaultLink = needsDefaultLink ? readDefaultRouteInterface() : null

  const { model } = configuration
  const findings = runNodeChecks({
    node,
    model,
    links: local,
    l2Disabled: parts.l2Disabled,
    unusable: model ? listUnusableInterfaces(listRequiredInterfaces(model, node), responder) : [],
    memberlist: membership && buildMemberlistInput(membership),
    kernel: { strictLinks, defaultLink },
    bgpConflicts: bgpAnnouncer.stats.conflicts?.() ?? new Map(),
    bgpConflictCheckFailure: bgpAnnouncer.stats.conflictCheckFailure?.() ?? null,
    gateways: extensions.gateways?.list(),
    portConflicts: [...listenerConflicts, ...(membership?.portConflicts ?? [])],
    bfdSessions: [...bgpAnnouncer.stats.bfd()],
  })

  return [...findings, ...parts.conflicts.refreshNotes(), ...extensions.nodeChecks.flatMap((check) => check())]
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
    unreachable: speakerList.session.listMissing(),
    departed: speakerList.outages.departures,
    hasKeyMismatch: speakerList.session.hasKeyMismatch,
  }
}
