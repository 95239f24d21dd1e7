// SPDX-License-Identifier: Apache-2.0
/**
 * Warns about what running Services would lose through a change to a pool or an advertisement. The change is still
 * admitted.
 */
import { parseIp } from '../../../lib/ip.ts'
import { type KubeObject, keyOfObject } from '../../../lib/object.ts'
import { annotation } from '../../../model/annotations.ts'
import { draftModel } from '../../../model/load.ts'
import type { Model } from '../../../model/model.ts'
import type { Pool } from '../../../model/pool.ts'
import { matchesAny } from '../../../model/selector.ts'
import type { Service } from '../../../model/service.ts'
import { list } from '../../../model/wording.ts'

/** The configuration objects and running Services against which the impact of a change is evaluated. */
export type RunningCluster = Readonly<{
  objects: readonly KubeObject[]
  namespace: string
  services: Iterable<Service>
}>

/** A change to a configuration object: `old` is replaced by `updated`, or deleted if that is null. */
export type ObjectChange = Readonly<{ old: KubeObject; fresh: KubeObject | null }>

const ADVERTISEMENTS = new Set(['L2Advertisement', 'BGPAdvertisement'])

/**
 * Returns admission warnings that list the Services that would lose their address or their last advertisement through a
 * change.
 */
export function lossesBy({ old, fresh }: ObjectChange, { objects, namespace, services }: RunningCluster): string[] {
  const { kind, metadata } = old
  const isPool = kind === 'IPAddressPool'
  if (metadata.namespace !== namespace || !(isPool || ADVERTISEMENTS.has(kind))) return []
  const others = objects.filter((object) => keyOfObject(object) !== keyOfObject(old))
  const before = draftModel([...others, old], { namespace }).model
  const after = draftModel(fresh ? [...others, fresh] : others, { namespace }).model
  const isDropped = (service: Service) => {
    const isOrphan = fresh === null && annotation(service, 'address-pool') === metadata.name
    return isPool && poolOf(service, before) !== undefined && (isOrphan || poolOf(service, after) === undefined)
  }
  const all = [...services]
  const dropped = all.filter(isDropped)
  const silenced = all.filter((one) => isAdvertised(one, before) && !isAdvertised(one, after) && !isDropped(one))
  const heirs = new Set(silenced.flatMap((service) => poolOf(service, after)?.name ?? []))
  const advertise = isPool ? `name pool ${list([...heirs])} in an advertisement` : 'create another one for the pool'
  const cause = `with ${fresh ? 'this change of ' : ''}${kind} ${metadata.name}`
  const addresses = dropped.length === 1 ? 'address' : 'addresses'
  return [
    ...warningOf(dropped, `${addresses} ${cause}`, fresh ? '; keep the addresses in use in a pool' : ''),
    ...warningOf(silenced, `last advertisement ${cause}`, `; ${advertise}`),
  ]
}

function warningOf(losers: readonly Service[], what: string, cure: string): string[] {
  const keys = losers.map(({ key }) => key).toSorted()
  const who = keys.length === 1 ? '1 Service loses its' : `${keys.length} Services lose their`
  return keys.length === 0 ? [] : [`${who} ${what}: ${list(keys)}${cure}`]
}

function poolOf({ ingress }: Service, { poolIndex }: Model): Pool | undefined {
  return ingress.length === 0 ? undefined : poolIndex.findAll(ingress.flatMap(({ ip }) => parseIp(ip) ?? []))
}

function isAdvertised(service: Service, model: Model): boolean {
  const pool = poolOf(service, model)?.name ?? ''
  return [...(model.l2ByPool.get(pool) ?? []), ...(model.bgpByPool.get(pool) ?? [])].some(
    ({ nodes, serviceSelectors }) => nodes.size > 0 && matchesAny(serviceSelectors, service.labels),
  )
}
