// SPDX-License-Identifier: Apache-2.0
/** Supplies what an API server would add to manifests, for `check` and `simulate`: Namespace labels and IP families. */

import { isDeepStrictEqual } from 'node:util'
import * as v from 'valibot'
import type { AllocationErrorCode } from '../ipam/allocation-error.ts'
import { parseAllocationRequest } from '../ipam/allocation-request.ts'
import type { AllocationTable } from '../ipam/allocation-table.ts'
import { convergeService } from '../ipam/converge-service.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { PoolSpecFields, ServiceSpecFields } from '../model/object-schemas.ts'
import { resolveForeignRequest } from '../model/service/compatibility.ts'
import type { Service } from '../model/service/service.ts'
import { getOtherFamily, type IpFamily, parseIp } from '../net/ip.ts'

type Families = readonly IpFamily[]

/** The allocation errors that other labels on the Service's Namespace could prevent. */
export const NAMESPACE_DEPENDENT_ERROR_CODES: ReadonlySet<AllocationErrorCode> = new Set([
  'noAvailablePool',
  'poolNotForService',
  'poolLacksFamily',
  'poolExhausted',
  'autoAssignOff',
] as const)

const NAMESPACE_NAME_LABEL = 'kubernetes.io/metadata.name'

/**
 * Returns the objects with the name label that the API server sets on every Namespace. The namespace of a Service is
 * added if it is absent, because that label is known even then.
 */
export function addNamespaceDefaults(objects: readonly KubeObject[]): readonly KubeObject[] {
  const absent = listAbsentNamespaces(objects).map((name): KubeObject => {
    return { apiVersion: 'v1', kind: 'Namespace', metadata: { name, namespace: '', labels: {}, annotations: {} } }
  })

  return [...objects, ...absent].map((object) => {
    if (object.kind !== 'Namespace') return object

    const { metadata } = object
    const labels = { ...metadata.labels, [NAMESPACE_NAME_LABEL]: metadata.name }
    return { ...object, metadata: { ...metadata, labels } }
  })
}

/**
 * Returns the namespaces that contain a LoadBalancer Service but have no Namespace object in `objects`. The result is
 * empty if no pool has namespaceSelectors, because only those selectors need the labels.
 */
export function listNamespacesWithUnknownLabels(objects: readonly KubeObject[]): ReadonlySet<string> {
  const hasSelectors = objects.some(
    ({ kind, spec }) =>
      kind === 'IPAddressPool' && v.parse(PoolSpecFields, spec).serviceAllocation.namespaceSelectors.length > 0,
  )
  return new Set(hasSelectors ? listAbsentNamespaces(objects) : [])
}

function listAbsentNamespaces(objects: readonly KubeObject[]): readonly string[] {
  const given = new Set(objects.flatMap(({ kind, metadata }) => (kind === 'Namespace' ? metadata.name : [])))
  const loadBalancers = objects.filter(
    ({ kind, spec }) => kind === 'Service' && v.parse(ServiceSpecFields, spec).type === 'LoadBalancer',
  )
  const used = new Set(loadBalancers.map(({ metadata }) => metadata.namespace))
  return [...used.difference(given)].toSorted()
}

/**
 * Returns the lists of IP families that the API server may give a Service, depending on the cluster. For example, a
 * PreferDualStack Service in an unknown cluster may get `[ipv4]`, `[ipv4, ipv6]` or `[ipv6]`. The first list is the one
 * that `parseService` assumes. `clusterFamilies` are the cluster's families with the primary family first, or empty if
 * they are unknown.
 */
export function listPossibleFamilies(
  service: Service,
  { spec }: KubeObject,
  clusterFamilies: Families = [],
): readonly Families[] {
  const { ipFamilyPolicy, ipFamilies, headless } = service
  const { clusterIP, clusterIPs } = v.parse(ServiceSpecFields, spec)
  const hasClusterIp = clusterIP !== '' || clusterIPs.length > 0
  const isDualStack = ipFamilies.length > 1 || ipFamilyPolicy === 'RequireDualStack'
  const doesManifestDecide = headless || hasClusterIp || isDualStack
  // The field `service.clusterFamilies` holds the families of the Service's own cluster IPs.
  if (doesManifestDecide) return [service.clusterFamilies]

  const primary = ipFamilies[0] ?? clusterFamilies[0]
  const isSingleStackCluster = clusterFamilies.length === 1
  if (ipFamilyPolicy === 'SingleStack' || isSingleStackCluster) return primary ? [[primary]] : [['ipv4'], ['ipv6']]

  // The policy is PreferDualStack, so the Service gets both families if the cluster has both.
  const assumedPrimary = primary ?? 'ipv4'
  const dualStack: Families = [assumedPrimary, getOtherFamily(assumedPrimary)]
  const isDualStackCluster = clusterFamilies.length > 1
  if (isDualStackCluster) return [dualStack]

  // The cluster's families are unknown, so it may be either a single-stack or a dual-stack cluster.
  return primary ? [[primary], dualStack] : [['ipv4'], dualStack, ['ipv6']]
}

/**
 * Guesses which of the `possible` lists of IP families the API server would give the Service, and returns the Service
 * with that list. Returns the same object if the Service's families do not change.
 *
 * If the Service requests or holds addresses, the guess is the list with the families of these addresses. Otherwise,
 * the guess is the first list with which the Service gets an address from `table`. No allocation is tried if `table` is
 * null. If no list qualifies, the first list is used.
 */
export function chooseIpFamilies(
  service: Service,
  possible: readonly Families[],
  table: AllocationTable | null,
): Service {
  const candidates = possible.map((clusterFamilies) =>
    isDeepStrictEqual(clusterFamilies, service.clusterFamilies) ? service : { ...service, clusterFamilies },
  )
  const fallback = candidates[0] ?? service
  if (candidates.length === 1) return fallback

  const wantedFamilies = listFamiliesOfAddresses(service, table)
  if (wantedFamilies.length > 0) {
    const hasWantedFamilies = ({ clusterFamilies }: Service) =>
      isDeepStrictEqual(clusterFamilies.toSorted(), wantedFamilies)
    return candidates.find(hasWantedFamilies) ?? fallback
  }

  if (!table) return fallback
  return candidates.find((candidate) => canAllocate(table, candidate)) ?? fallback
}

/** Returns the sorted families of the addresses that a Service requests, or else of those in its status. */
function listFamiliesOfAddresses(service: Service, table: AllocationTable | null): Families {
  // If the Service requests addresses through another load balancer's annotation, the parser keeps only the addresses
  // of the Service's IP families. The families are not chosen yet, so they are cleared to get all requested addresses.
  const hasForeignRequest = resolveForeignRequest(service)?.type === 'honored'
  const unrestricted = hasForeignRequest ? { ...service, clusterFamilies: [] } : service
  const { requested } = parseAllocationRequest(unrestricted, table ?? undefined)

  const requestsAddresses = requested.ok && requested.ips.length > 0
  const ips = requestsAddresses ? requested.ips : service.ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
  return ips.map(({ family }) => family).toSorted()
}

/** Reports whether a Service gets an address. The allocation is only a trial, so it is released at once. */
function canAllocate(table: AllocationTable, service: Service): boolean {
  const { error } = convergeService(table, service)
  table.release(service.key)
  return !error
}
