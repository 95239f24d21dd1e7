// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the addresses in use by something other than a Service, for the pool webhook, `status`, `explain` and
 * `doctor`.
 */

import { quoted } from '../../../advice/edit.ts'
import type { Remedy } from '../../../advice/finding.ts'
import { clusterNetworksIn, type Occupied } from '../../../advice/warnings/overlaps.ts'
import { isOpen, requestOf } from '../../../ipam/request.ts'
import { sentenceAbout, type TakenAddresses, unfitForPools, wronglyHeld } from '../../../ipam/taken.ts'
import type { Model } from '../../../model/model.ts'
import type { Service } from '../../../model/service.ts'
import type { ControllerView } from '../controller.ts'
import type { ClusterReader } from './cluster-reader.ts'

/**
 * Returns the addresses and cluster networks that no pool should contain. ServiceCIDRs are omitted if the API server
 * does not list them in time.
 */
export async function occupiedIn(
  view: ControllerView,
  cluster: Pick<ClusterReader, 'serviceCidrs'>,
): Promise<Occupied> {
  const cidrs = (await cluster.serviceCidrs()) ?? []
  const services = Iterator.from(view.services.values()).map(({ service }) => service)
  return {
    taken: unfitForPools(view.taken(), services),
    networks: clusterNetworksIn([...view.configuration.objects, ...cidrs]),
  }
}

/** Status patch that clears a Service's addresses, so that the controller allocates new ones. */
const CLEAR = quoted(JSON.stringify({ status: { loadBalancer: { ingress: null } } }))

/**
 * Returns a problem description and a suggested fix if the Service has an address that something else uses, or null
 * otherwise.
 */
export function takenFlaw(service: Service, taken: TakenAddresses, model: Model | null): Remedy | null {
  const held = wronglyHeld(service, taken)
  if (!held) return null
  const { wanted } = requestOf(service, { poolAt: (ip) => model?.poolIndex.find(ip) })
  if (!isOpen(wanted)) return { message: `${sentenceAbout(held)}; let the Service ask for another address`, fix: '' }
  const place = `-n ${quoted(service.namespace)} patch service ${quoted(service.name)}`
  return {
    message: `${sentenceAbout(held)}; give the Service another address`,
    fix: `kubectl ${place} --subresource status --type merge -p ${CLEAR}`,
  }
}
