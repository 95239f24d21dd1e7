// SPDX-License-Identifier: Apache-2.0
/**
 * Which node reports that a Service is announced by BGP, in clusters where not all of them do. Every speaker computes
 * it alone. When that node goes away, another one takes its place, and all other Services keep theirs.
 */
import { hash } from 'node:crypto'
import type { Endpoint } from '../model/endpoint.ts'
import type { AnnouncedService } from '../model/service.ts'
import { nodesWith, planBgp } from './bgp.ts'
import { findAround } from './grounds.ts'
import type { Site, World } from './world.ts'

/**
 * Whether `node`, which announces the Service, reports it: no other node that announces it has a lower SHA-256 of
 * `<node>#<namespace>/<name>`.
 */
export function reportsBgp(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): boolean {
  const { world, node, restsOn } = site
  const settled = { ...world, draining: false } // another node is not the one that leaves
  const isBefore = reportsBefore(node, service.key)
  const reports = (other: string) =>
    isBefore(other) && peersTold(service, endpoints, { world: settled, node: other, restsOn }) !== 'none'
  const [ahead] = findAround(candidatesOf(service, endpoints, world), { seed: service.key, count: 1 }, reports)
  restsOn?.(ahead ?? isBefore)
  return ahead === undefined
}

function reportsBefore(node: string, key: string): (other: string) => boolean {
  const digestOf = (name: string) => hash('sha256', `${name}#${key}`, 'hex')
  const own = digestOf(node)
  return (other) => digestOf(other) < own
}

/**
 * Another node that certainly sends the routes of the Service to a router; null if none is known. Nodes only say whether
 * they have any session, so this is one that sends the routes to all its peers.
 */
export function otherSender(
  service: AnnouncedService,
  endpoints: readonly Endpoint[],
  { world, node }: Site,
): string | null {
  const { speakers, unheard, unaware, drained } = world
  if (!unheard || unheard.size === speakers.size) return null
  const settled = { ...world, draining: false }
  for (const other of candidatesOf(service, endpoints, world)) {
    const isSilent = other === node || [unheard, unaware, drained].some((names) => names?.has(other))
    if (!isSilent && peersTold(service, endpoints, { world: settled, node: other }) === 'all') return other
  }
  return null
}

/** Live speakers that may announce it, found without a plan. */
function candidatesOf(
  { externalTrafficPolicy }: AnnouncedService,
  endpoints: readonly Endpoint[],
  { speakers }: World,
): ReadonlySet<string> {
  if (externalTrafficPolicy === 'Cluster') return speakers
  return new Set(endpoints.flatMap(({ nodeName }) => nodeName ?? [])).intersection(speakers)
}

type Share = 'none' | 'some' | 'all'

/** To how many of the peers with which it can have a session the node announces the Service. */
function peersTold(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): Share {
  const { world, node } = site
  const plan = planBgp(service, endpoints, site)
  if (!plan.announce) return 'none'
  const names = new Set(plan.routes.map(({ peer }) => peer))
  const peers = world.model.peers.filter((peer) => nodesWith(peer, world.model).has(node))
  const told = peers.filter(({ name }) => names.has(name)).length
  if (told === 0) return 'none'
  return told === peers.length ? 'all' : 'some'
}
