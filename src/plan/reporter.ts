// SPDX-License-Identifier: Apache-2.0
/**
 * Elects the node that reports a Service's BGP status, in clusters where not every announcing node does. Each speaker
 * computes it independently by rendezvous hashing, so when that node leaves, only the Services that it reported get a
 * new reporter.
 */
import { hash } from 'node:crypto'
import type { Endpoint } from '../model/endpoint.ts'
import type { AnnouncedService } from '../model/service.ts'
import { nodesWith, planBgp } from './bgp.ts'
import { findAround } from './grounds.ts'
import type { Site, World } from './world.ts'

/**
 * Reports whether a node that announces a Service over BGP is also its status reporter, which is the announcing node
 * with the lowest SHA-256 of `<node>#<namespace>/<name>`.
 */
export function reportsBgp(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): boolean {
  const { world, node, restsOn } = site
  const settled = { ...world, draining: false } // `draining` applies only to the local node.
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
 * Returns another node that definitely sends the Service's routes to a router, or null if none is known. Nodes publish
 * only whether they have any session, so the node must announce to all of its peers.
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

/** Returns the live speakers that may announce the Service, without computing their plans. */
function candidatesOf(
  { externalTrafficPolicy }: AnnouncedService,
  endpoints: readonly Endpoint[],
  { speakers }: World,
): ReadonlySet<string> {
  if (externalTrafficPolicy === 'Cluster') return speakers
  return new Set(endpoints.flatMap(({ nodeName }) => nodeName ?? [])).intersection(speakers)
}

type Share = 'none' | 'some' | 'all'

/** Returns whether a node announces the Service to none, some or all of the peers with which it can have a session. */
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
