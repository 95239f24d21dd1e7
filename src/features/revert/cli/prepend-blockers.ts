// SPDX-License-Identifier: Apache-2.0
/** Finds the uses of asPathPrepend that metallb-ts accepts and MetalLB does not. */

import type { KubeObject } from '../../../lib/kube-object.ts'
import type { BgpAdvertisement } from '../../../model/advertisement/advertisement.ts'
import { shareRoutes } from '../../../model/advertisement/local-pref-conflicts.ts'
import type { LoadedConfig } from '../../../model/config/load-config.ts'
import { matchesAnySelector } from '../../../model/label-selector.ts'
import { haveCommonNode } from '../../../model/node/node-overlap.ts'
import type { Pool } from '../../../model/pool/pool.ts'
import { parseService } from '../../../model/service/service.ts'
import type { Service } from '../../../model/service/service-types.ts'
import { parseIp } from '../../../net/ip.ts'
import type { RevertTarget } from './target.ts'

/**
 * Yields one message for each BGPAdvertisement whose asPathPrepend keeps the target from announcing. `config` must have
 * been loaded without the fields that the target lacks, so that all prepending in it comes from that field.
 */
export function* checkPrepends(
  config: LoadedConfig,
  serviceObjects: readonly KubeObject[],
  { bgpMode }: RevertTarget,
): Generator<string> {
  const prepending = config.bgp.filter(({ advertisement }) => advertisement.asPrepend)
  if (prepending.length === 0) return

  const services = serviceObjects.flatMap((object) => {
    const parsed = parseService(object, { fillDefaults: false })
    return parsed.ok ? parsed.service : []
  })

  for (const { advertisement, pools } of prepending) {
    const subject = `BGPAdvertisement ${advertisement.name} spec.asPathPrepend`
    if (bgpMode !== 'frr-k8s') {
      yield `${subject}: ${bgpMode} mode rejects this field; remove it, or choose frr-k8s mode`
      continue
    }

    const [shorter] = pools.flatMap((pool) => findShorterOverlap(advertisement, pool, { config, services }) ?? [])
    if (!shorter) continue
    yield `${subject}: differs from that of ${shorter.name}, which MetalLB rejects for the same routes; set the same ` +
      'value in both, or give them different pools, Services, peers, nodes or aggregation lengths'
  }
}

/**
 * Returns an advertisement that sends some of the same routes of the pool, but prepends less. metallb-ts then uses the
 * longer path. MetalLB rejects the whole configuration, or with serviceSelectors each Service that matches both.
 */
function findShorterOverlap(
  longer: BgpAdvertisement,
  pool: Pool,
  { config: { model }, services }: Readonly<{ config: LoadedConfig; services: readonly Service[] }>,
): BgpAdvertisement | undefined {
  const isInPool = ({ ingress }: Service) =>
    ingress.flatMap(({ ip }) => parseIp(ip) ?? []).some((ip) => model.poolIndex.find(ip)?.name === pool.name)

  return model.bgpByPool.get(pool.name)?.find((other) => {
    const isShorter = (other.asPrepend?.count ?? 0) < (longer.asPrepend?.count ?? 0)
    if (!isShorter || !shareRoutes(longer, other, pool) || !haveCommonNode(longer, other, model.nodes)) return false

    const selectors = [longer.serviceSelectors, other.serviceSelectors]
    const matchesBoth = ({ labels }: Service) => selectors.every((list) => matchesAnySelector(list, labels))
    return selectors.flat().length === 0 || services.some((service) => matchesBoth(service) && isInPool(service))
  })
}
