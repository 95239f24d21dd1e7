// SPDX-License-Identifier: Apache-2.0
/** Addresses that something else than a Service has, for the webhook of pools, `status`, `explain` and `doctor`. */

import { quoted } from '../../../advice/edit.ts'
import type { Remedy } from '../../../advice/finding.ts'
import { clusterNetworksIn, type Occupied } from '../../../advice/warnings/overlaps.ts'
import { isOpen, requestOf } from '../../../ipam/request.ts'
import { sentenceAbout, type TakenAddresses, unfitForPools, wronglyHeld } from '../../../ipam/taken.ts'
import type { Model } from '../../../model/model.ts'
import type { Service } from '../../../model/service.ts'
import type { ControllerView } from '../controller.ts'
import type { ClusterReader } from './cluster-reader.ts'

/** What no pool should contain. Without the networks of cluster IPs if the API server does not name them in time. */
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

/** Without addresses in its status, the controller gives the Service new ones. */
const CLEAR = quoted(JSON.stringify({ status: { loadBalancer: { ingress: null } } }))

/** Why the Service should give up an address, and how; null if it has no taken address. */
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
