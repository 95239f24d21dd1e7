// SPDX-License-Identifier: Apache-2.0

import type { Finding } from '../../../advice/finding.ts'
import { localLinks } from '../../../l2/scan.ts'
import { defaultLink, isStrict } from '../../../os/kernel-readings.ts'
import type { Reported } from '../components.ts'
import { listRequiredInterfaces, listUnusableInterfaces } from '../layer2/unusable-interfaces.ts'
import { decodeMetadata } from '../ring/ring-metadata.ts'
import { type Companion, type NodeScene, nodeFindings } from './node-findings.ts'

/**
 * Runs the node checks on the current state of this node and returns their findings. `listenerConflicts` has a message
 * for each TCP port that is already in use.
 */
export function lookAtNode(parts: Reported, listenerConflicts: readonly string[]): readonly Finding[] {
  const { speaker, responder, membership, routing, links, excludeInterfaces } = parts
  const { node, configuration } = speaker.view
  const local = [...localLinks(links.list(), excludeInterfaces).values()]
  const cards = local.filter(({ addresses }) => addresses.length > 0)
  const strictLinks = new Set(cards.map(({ name }) => name).filter(isStrict))
  return nodeFindings({
    node,
    model: configuration.model,
    links: local,
    unusable: configuration.model
      ? listUnusableInterfaces(listRequiredInterfaces(configuration.model, node), responder)
      : [],
    ring: membership && ringOf(membership),
    // The routing table can be large, so it is read only when the result is needed.
    kernel: {
      strictLinks,
      defaultLink: strictLinks.size > 0 && cards.length > 1 ? defaultLink() : null,
    },
    bgpConflicts: routing.readings.conflicts?.() ?? new Map(),
    bgpConflictCheckFailure: routing.readings.conflictCheckFailure?.() ?? null,
    portConflicts: [...listenerConflicts, ...(membership?.portConflicts ?? [])],
  })
}

function ringOf({ ring, config }: NonNullable<Reported['membership']>): NodeScene['ring'] {
  const companions = ring.others().map(({ name, address, meta, detour }): Companion => {
    const watch = ring.watchOf(name)
    const mtu = decodeMetadata(meta)?.mtu ?? 0
    const isDeafToUdp = detour?.way === 'tcp'
    return { name, address, mtu, isWatched: watch === null ? null : watch === 'Up', isDeafToUdp }
  })
  const { address, port } = config.bind
  return {
    address,
    port,
    watchPort: config.watch?.port ?? 0,
    companions,
    unreached: ring.absent(),
    hearsOtherKey: ring.hearsOtherKey,
  }
}
