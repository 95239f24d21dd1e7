// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the addresses in use by something other than a Service, for the pool webhook, `status`, `explain` and
 * `doctor`.
 */

import type { Remediation } from '../findings/finding.ts'
import { isAutomaticRequest, parseAllocationRequest } from '../ipam/allocation-request.ts'
import {
  describeExcludedAddress,
  type ExcludedAddresses,
  findAssignedInfrastructureAddress,
  listInfrastructureAddresses,
} from '../ipam/infrastructure-addresses.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { quoteShellArgument } from '../lib/shell-argument.ts'
import { findClusterNetworks, type InfrastructureAddresses } from '../lint/pool-overlaps.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import type { Service } from '../model/service/service.ts'
import type { ClusterView } from './cluster-view.ts'

/**
 * Returns the addresses and cluster networks that no pool should contain. `serviceCidrs` is null if they are unknown.
 */
export function collectNonServiceAddresses(
  view: Pick<ClusterView, 'configuration' | 'services' | 'getExcludedAddresses'>,
  serviceCidrs: readonly KubeObject[] | null,
): InfrastructureAddresses {
  const services = Iterator.from(view.services.values()).map(({ service }) => service)
  return {
    taken: listInfrastructureAddresses(view.getExcludedAddresses(), services),
    // A weak hint comes from a host that replies for many addresses. Such a hint is left out, because a router with
    // proxy ARP also replies for unused addresses.
    answered: [...view.getExcludedAddresses().values()].filter(
      ({ kind, isWeak }) => kind === 'controlPlane' || (kind === 'hint' && !isWeak),
    ),
    networks: findClusterNetworks([...view.configuration.objects, ...(serviceCidrs ?? [])]),
  }
}

/** Status patch that clears a Service's addresses, so that the controller allocates new ones. */
const CLEAR_INGRESS_PATCH = quoteShellArgument(JSON.stringify({ status: { loadBalancer: { ingress: null } } }))

/**
 * Returns a problem description and a suggested fix if the Service has an address that something else uses, or null
 * otherwise.
 */
export function checkNonServiceAddressConflict(
  service: Service,
  excluded: ExcludedAddresses,
  model: ConfigModel | null,
): Remediation | null {
  const conflict = findAssignedInfrastructureAddress(service, excluded)
  if (!conflict) return null

  const { requested } = parseAllocationRequest(service, { findPool: (ip) => model?.poolIndex.find(ip) })
  const isAutomatic = isAutomaticRequest(requested)

  // Clearing the status does not help if the Service requests this address, or if the pool was made for the address.
  // The controller would allocate the same address again.
  if (!isAutomatic || conflict.isDedicated) {
    const change = isAutomatic ? 'Give the pool other addresses' : 'Change the Service to request another address'
    const alternative = conflict.kind === 'node' ? ", or let the pool's advertisements select only that node" : ''
    return { message: `${describeExcludedAddress(conflict)}. ${change}${alternative}.`, fix: '' }
  }

  const patchArgs = `-n ${quoteShellArgument(service.namespace)} patch service ${quoteShellArgument(service.name)}`
  return {
    message: `${describeExcludedAddress(conflict)}. Give the Service another address.`,
    fix: `kubectl ${patchArgs} --subresource status --type merge -p ${CLEAR_INGRESS_PATCH}`,
  }
}
