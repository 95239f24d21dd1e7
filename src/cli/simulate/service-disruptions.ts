// SPDX-License-Identifier: Apache-2.0
/** Finds what the Services lose between two steps of `simulate`: addresses, Layer 2 announcements and routes. */

import { isReplacement } from '../../admission/session-changes.ts'
import { selectInterfaces } from '../../l2/interface-networks.ts'
import { splitSentences } from '../../lib/sentences.ts'
import { getNestedList } from '../../lib/unstructured.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import { getAnnotation } from '../../model/service/service-annotations.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import type { SimulatedService } from './allocation.ts'
import type { L2AnnouncementRow } from './announcements.ts'
import { createDisruption, type Disruption, type Judgement } from './disruption.ts'
import { Reachability } from './reachability.ts'
import type { SimulationSettings, StepSnapshot } from './simulation.ts'

/** Yields the losses of each running Service, and then each new Service that gets no address. */
export function* listServiceDisruptions(before: StepSnapshot, after: StepSnapshot): Generator<Disruption> {
  const ofAllServices = [new Reachability(before), new Reachability(after)] as const

  for (const [key, old] of before.services) {
    const updated = after.services.get(key)
    const lost = old.ips.filter((ip) => !updated?.ips.includes(ip))
    if (lost.length > 0) yield buildServiceDisruption('address', old, describeAddressLoss(lost, updated))
    if (!updated) continue

    // The route or the ARP reply of another Service serves this one too, unless it may lead to a node without its Pods.
    const isLocal = updated.service.externalTrafficPolicy === 'Local'
    const [had, has] = isLocal ? [new Reachability(before, [old]), new Reachability(after, [updated])] : ofAllServices

    for (const ip of old.ips.filter((address) => !lost.includes(address))) {
      const layer2Loss = describeLayer2Loss(had.getLayer2(ip), has.getLayer2(ip), after.settings)
      if (layer2Loss) yield buildServiceDisruption('announcement', old, layer2Loss)

      const remaining = has.listRouters(ip)
      const emptied = [...had.listRouters(ip)].filter(([router]) => !remaining.has(router))
      for (const peer of new Set(emptied.map(([, name]) => name))) {
        const message = `The router of BGPPeer ${peer} has no route to ${ip} any more.`
        yield buildServiceDisruption('route', old, message, `BGPPeer/${peer}`)
      }
    }
  }

  for (const [key, added] of after.services) {
    if (before.services.has(key) || !added.handled || added.ips.length > 0) continue
    yield buildServiceDisruption('pending', added, added.error?.message ?? 'No pool has an address for it.')
  }
}

/** Yields an assumption if the starting state does not let Services keep the addresses in their status. */
export function* judgeStartingAddresses({ cluster, services }: StepSnapshot): Generator<Judgement> {
  const stale = [...services].flatMap(([key, { ips }]) => {
    const inStatus = cluster.objects.get(`Service/${key}`)?.service?.ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
    return inStatus?.some((ip) => !ips.includes(formatIp(ip))) ? key : []
  })
  if (stale.length === 0) return

  const message = `${formatNamedList('Service', stale)} would lose an address even without the change, which does not count. If that surprises you, the starting state is incomplete.`
  yield { code: 'staleAddresses', message }
}

function describeAddressLoss(lost: readonly string[], updated: SimulatedService | undefined): string {
  const loss = `It loses ${formatList(lost)}`
  if (!updated) return `${loss}, because it is deleted or no longer a LoadBalancer.`

  // After its reason, the Event tells the Service's owner to request another address, which would not avert the loss.
  const event = updated.events.find(({ reason }) => reason === 'ClearAssignment')
  const cause = event ? splitSentences(event.message)[0] : updated.error?.message
  return `${loss}, and then has ${formatList(updated.ips) || 'no address'}.${cause ? ` ${cause}` : ''}`
}

/** Describes where an address is no longer announced with Layer 2. A move to another node is no loss. */
function describeLayer2Loss(
  old: L2AnnouncementRow | undefined,
  updated: L2AnnouncementRow | undefined,
  { interfaces, interfaceNetworks }: SimulationSettings,
): string | null {
  if (!old) return null
  if (!updated) return `No node answers ARP or NDP requests for ${old.ip} any more.`

  const used = selectInterfaces(old, interfaceNetworks?.get(old.node) ?? [])
  if (old.node !== updated.node || used === 'all' || updated.interfaces === 'all') return null

  const existing = used.filter((name) => interfaces.get(old.node)?.has(name) ?? true)
  const dropped = existing.filter((name) => !updated.interfaces.includes(name))

  // If no interface was named, any one in the network of the address is enough.
  const isLoss = old.interfaces === 'all' ? dropped.length === used.length : dropped.length > 0
  return isLoss ? `${old.ip} is no longer announced on ${formatNamedList('interface', dropped)}.` : null
}

/** Creates a disruption of a Service. Its name allows it, as do that of its pool and `otherNames`. */
export function buildServiceDisruption(
  type: Disruption['type'],
  { service, pool }: SimulatedService,
  message: string,
  ...otherNames: string[]
): Disruption {
  const object = `Service/${service.key}`
  return createDisruption(type, object, message, [object, ...(pool ? [`IPAddressPool/${pool}`] : []), ...otherNames])
}

/**
 * Judges the addresses in use that pass to another pool without metallb.io/replaces. The webhook refuses that pool as
 * long as the old one has them. That is a disruption if a Service or an advertisement depends on the refused pool.
 */
export function* judgePoolMoves(before: StepSnapshot, after: StepSnapshot): Generator<Judgement> {
  for (const [from, services] of Map.groupBy(before.services.values(), ({ pool }) => pool)) {
    const moved = services.flatMap(({ service, ips }) => {
      const updated = after.services.get(service.key)
      return updated?.pool !== from && updated?.ips.some((ip) => ips.includes(ip)) ? updated : []
    })

    for (const [to, takenOver] of Map.groupBy(moved, ({ pool }) => pool)) {
      const old = before.model?.pools.find(({ name }) => name === from)
      const successor = after.objects.find(({ kind, metadata }) => kind === 'IPAddressPool' && metadata.name === to)
      if (!old || !successor || isReplacement(old, successor)) continue

      const isRequested = takenOver.some(({ service }) => getAnnotation(service, 'address-pool') === to)
      const isAdvertisedByName = after.objects.some(({ spec }) => getNestedList(spec, 'ipAddressPools').includes(to))
      const message = `The webhook refuses pool ${to} while pool ${from} has the same addresses, but admits the objects that refer to it. Annotate ${to} with "metallb.io/replaces: ${from}".`
      if (isRequested || isAdvertisedByName) yield createDisruption('announcement', `IPAddressPool/${from}`, message)
      else yield { code: 'order', message: `The simulation applies all objects at once. ${message}` }
    }
  }
}
