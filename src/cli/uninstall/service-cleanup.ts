// SPDX-License-Identifier: Apache-2.0
/** Decides what to remove from a Service, without touching what another load balancer has written. */
import type { V1Service } from '@kubernetes/client-node'
import { ALLOCATED_FROM_POOL_ANNOTATION } from '../../ipam/converge-service.ts'
import { LEGACY_POOL_ANNOTATION, MANAGED_CONDITIONS } from '../../ipam/service-status.ts'
import type { Json } from '../../lib/kube-json.ts'
import { getNestedField } from '../../lib/unstructured.ts'
import { FLEET_ANNOTATIONS } from '../../model/fleet/fleet-annotations.ts'

/** `patch` is a merge patch of the status subresource. `addresses` are those that it removes. */
export type ServiceCleanup = Readonly<{ namespace: string; name: string; addresses: readonly string[]; patch: object }>

/**
 * The field managers of our controller and of MetalLB's. Our controller adopts MetalLB's addresses without a write, so
 * an unchanged address keeps MetalLB's field manager.
 */
const OUR_MANAGER = 'metallb-controller'
const METALLB_MANAGER = 'controller'
const POOL_ANNOTATIONS = [ALLOCATED_FROM_POOL_ANNOTATION, LEGACY_POOL_ANNOTATION]

/**
 * Returns the cleanup of a Service, or null if it has no trace of metallb-ts. `hasReplacedMetallb` says whether the
 * addresses that MetalLB once wrote count as ours.
 */
export function planServiceCleanup(service: Json<V1Service>, hasReplacedMetallb: boolean): ServiceCleanup | null {
  const { namespace = '', name = '', resourceVersion = '', annotations = {} } = service.metadata ?? {}
  const conditions = service.status?.conditions ?? []
  const otherConditions = conditions.filter((condition) => !MANAGED_CONDITIONS.has(condition.type))
  const hasOurConditions = otherConditions.length < conditions.length

  const ownsAddresses = areAddressesOurs(service, hasReplacedMetallb)
  const ingress = ownsAddresses ? (service.status?.loadBalancer?.ingress ?? []) : []

  const poolAnnotations = ownsAddresses || hasReplacedMetallb ? POOL_ANNOTATIONS : []
  const ourAnnotations = [...FLEET_ANNOTATIONS, ...poolAnnotations].filter((key) => key in annotations)
  if (ingress.length === 0 && ourAnnotations.length === 0 && !hasOurConditions) return null

  // In a merge patch, null removes a field. The resourceVersion makes the write fail if the Service has changed.
  const patch = {
    metadata: {
      resourceVersion,
      ...(ourAnnotations.length > 0 && { annotations: Object.fromEntries(ourAnnotations.map((key) => [key, null])) }),
    },
    status: {
      conditions: otherConditions.length > 0 ? otherConditions : null,
      ...(ownsAddresses && { loadBalancer: { ingress: null } }),
    },
  }
  return { namespace, name, addresses: ingress.map((entry) => entry.ip ?? ''), patch }
}

/**
 * Returns whether the addresses in a Service's status are ours to remove. This depends on the field managers that wrote
 * the addresses (`metadata.managedFields`). The addresses are not ours if any of these field managers belongs to
 * another program.
 */
function areAddressesOurs(service: Json<V1Service>, hasReplacedMetallb: boolean): boolean {
  const writers = listAddressWriters(service)
  const isOurWriter = (manager: string) =>
    manager === OUR_MANAGER || (manager === METALLB_MANAGER && hasReplacedMetallb)
  if (!writers.every(isOurWriter)) return false
  if (writers.includes(OUR_MANAGER)) return true

  // Either only MetalLB's field manager wrote the addresses, or managedFields are missing. Both are weak evidence,
  // because other programs may use the same field manager name as MetalLB. The Service must therefore also have a pool
  // annotation.
  const annotations = service.metadata?.annotations ?? {}
  const hasPoolAnnotation = POOL_ANNOTATIONS.some((key) => key in annotations)
  return hasPoolAnnotation && (writers.length > 0 || hasReplacedMetallb)
}

function listAddressWriters(service: Json<V1Service>): readonly string[] {
  return (service.metadata?.managedFields ?? [])
    .filter((entry) => getNestedField(entry.fieldsV1, 'f:status', 'f:loadBalancer', 'f:ingress') !== undefined)
    .map((entry) => entry.manager ?? '')
}
