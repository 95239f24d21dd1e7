// SPDX-License-Identifier: Apache-2.0
/** Finds what the Services lose between two steps of `simulate`: addresses, Layer 2 announcements and routes. */

import { isHandover } from '../../admission/session-changes.ts'
import { buildObjectKey } from '../../lib/kube-object.ts'
import { getNestedList } from '../../lib/unstructured.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import { getAnnotation } from '../../model/service/service-annotations.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import type { SimulatedService } from './allocation.ts'
import type { L2AnnouncementRow } from './announcements.ts'
import type { Disruption } from './disruption.ts'
import { Reachability } from './reachability.ts'
import type { StepSnapshot } from './simulation.ts'

type Pair<T> = Readonly<{ before: T; after: T }>

/** Yields the losses of each running Service, and then each new Service that gets no address. */
export function* listServiceDisruptions(
  steps: Pair<StepSnapshot>,
  downSessions: ReadonlySet<string>,
): Generator<Disruption> {
  const { before, after } = steps
  const index = (step: StepSnapshot, services: Iterable<SimulatedService> = step.services.values()) =>
    new Reachability(step, services, downSessions)
  const ofAllServices = { before: index(before), after: index(after) }

  for (const [key, old] of before.services) {
    const updated = after.services.get(key)
    const held = listHeldAddresses(old, before)
    const lost = held.filter((ip) => !updated?.ips.includes(ip))
    if (lost.length > 0) yield buildDisruption('address', old, describeAddressLoss(lost, updated))
    if (!updated) continue

    // The route or the ARP reply of another Service serves this one too, unless it may lead to a node without its Pods.
    const isLocal = updated.service.externalTrafficPolicy === 'Local'
    const paths = isLocal ? { before: index(before, [old]), after: index(after, [updated]) } : ofAllServices
    for (const ip of held.filter((address) => !lost.includes(address))) yield* listLostPaths(old, ip, paths)
  }

  for (const [key, added] of after.services) {
    if (before.services.has(key) || !added.handled || added.ips.length > 0) continue
    yield buildDisruption('pending', added, added.error?.message ?? 'No pool has an address for it.')
  }
}

/** Returns the addresses that clients use. A status knows them better than the simulation of the first step does. */
function listHeldAddresses({ service, ips }: SimulatedService, { cluster, isFirst }: StepSnapshot): readonly string[] {
  const given = cluster.objects.get(buildObjectKey('Service', service.namespace, service.name))?.service
  const inStatus = (given?.ingress ?? []).flatMap(({ ip }) => parseIp(ip) ?? []).map(formatIp)
  return isFirst && inStatus.length > 0 ? inStatus : ips
}

function describeAddressLoss(lost: readonly string[], updated: SimulatedService | undefined): string {
  const loss = `It loses ${formatList(lost)}`
  if (!updated) return `${loss}, because it is deleted or no longer a LoadBalancer.`

  const outcome = updated.ips.length > 0 ? `has ${formatList(updated.ips)}` : 'has no address'
  const cause = updated.events.find(({ reason }) => reason === 'ClearAssignment') ?? updated.error
  return `${loss}, and then ${outcome}.${cause ? ` ${cause.message}` : ''}`
}

function* listLostPaths(
  old: SimulatedService,
  ip: string,
  { before, after }: Pair<Reachability>,
): Generator<Disruption> {
  const layer2Loss = describeLayer2Loss(before.getLayer2(ip), after.getLayer2(ip))
  if (layer2Loss) yield buildDisruption('announcement', old, layer2Loss)

  const remaining = after.listRouters(ip)
  for (const [router, peer] of before.listRouters(ip)) {
    if (remaining.has(router)) continue

    const disruption = buildDisruption('route', old, `The router of BGPPeer ${peer} has no route to ${ip} any more.`)
    yield { ...disruption, allowedBy: [...disruption.allowedBy, `BGPPeer/${peer}`] }
  }
}

/** Describes where an address is no longer announced with Layer 2. A move to another node is no loss. */
function describeLayer2Loss(old?: L2AnnouncementRow, updated?: L2AnnouncementRow): string | null {
  if (!old) return null
  if (!updated) return `No node answers ARP or NDP requests for ${old.ip} any more.`

  const { interfaces } = updated
  if (old.node !== updated.node || old.interfaces === 'all' || interfaces === 'all') return null

  const dropped = old.interfaces.filter((name) => !interfaces.includes(name))
  return dropped.length > 0 ? `${old.ip} is no longer announced on ${formatNamedList('interface', dropped)}.` : null
}

function buildDisruption(type: Disruption['type'], { service, pool }: SimulatedService, message: string): Disruption {
  const object = `Service/${service.key}`
  return { type, object, message, allowedBy: pool === null ? [object] : [object, `IPAddressPool/${pool}`] }
}

/**
 * An address in use that passes to another pool without metallb.io/replaces. The webhook refuses that pool as long as
 * the old one has the address. `isNamed` means that a Service or an advertisement already depends on the refused pool.
 */
export type PoolMove = Readonly<{ from: string; to: string; isNamed: boolean }>

/** Returns each pair of pools between which addresses in use move without metallb.io/replaces. */
export function listPoolMoves({ before, after }: Pair<StepSnapshot>): readonly PoolMove[] {
  const isAdvertisedByName = (pool: string) =>
    after.objects.some(({ spec }) => getNestedList(spec, 'ipAddressPools').includes(pool))

  const moved = [...before.services].flatMap(([key, { pool: from, ips }]) => {
    const updated = after.services.get(key)
    const keepsAddress = updated?.ips.some((ip) => ips.includes(ip))
    return from && keepsAddress && updated?.pool && updated.pool !== from ? { ...updated, from, to: updated.pool } : []
  })

  return [...Map.groupBy(moved, ({ from, to }) => `${from} ${to}`).values()].flatMap((services) => {
    const { from = '', to = '' } = services[0] ?? {}
    const old = before.model?.pools.find(({ name }) => name === from)
    const successor = after.objects.find(({ kind, metadata }) => kind === 'IPAddressPool' && metadata.name === to)
    if (!old || !successor || isHandover(old, successor)) return []

    const isRequested = services.some(({ service }) => getAnnotation(service, 'address-pool') === to)
    return { from, to, isNamed: isRequested || isAdvertisedByName(to) }
  })
}
