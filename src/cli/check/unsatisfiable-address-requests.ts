// SPDX-License-Identifier: Apache-2.0
/**
 * Checks for Services whose address requests can never be satisfied. The controller's allocator runs on each Service in
 * isolation against an empty allocation table, so any error found here would persist even if addresses were freed.
 */

import {
  type AllocationError,
  BACKENDS_RULE,
  CROSS_NAMESPACE_RULE,
  describeHowToShare,
} from '../../ipam/allocation-error.ts'
import { parseAllocationRequest } from '../../ipam/allocation-request.ts'
import type { AllocationRequest } from '../../ipam/allocation-request-types.ts'
import { AllocationTable } from '../../ipam/allocation-table.ts'
import { convergeService } from '../../ipam/converge-service.ts'
import {
  findSharingMismatch,
  ServicesSharingAddress,
  type SharingConflict,
  type SharingParams,
} from '../../ipam/ip-sharing.ts'
import { findPendingMoveSourceService } from '../../ipam/reservation-policy.ts'
import { getStatusAddresses } from '../../ipam/service-address-index.ts'
import { formatFieldPath, type Problem } from '../../lib/config-problem.ts'
import { buildObjectKey, getObjectKey, type KubeObject, RESERVATION_KIND } from '../../lib/kube-object.ts'
import { buildLintWarning, type LintContext } from '../../lint/lint-context.ts'
import { loadAndLintReservations } from '../../lint/reservations.ts'
import { FLEET_ADDRESS_ANNOTATION } from '../../model/fleet/fleet-annotations.ts'
import { formatList, quoteUserString } from '../../model/message-format.ts'
import { RESERVATION_ANNOTATION } from '../../model/pool/reservation.ts'
import { checkForeignAnnotations } from '../../model/service/foreign-address-annotations.ts'
import type { Service } from '../../model/service/service.ts'
import {
  ANNOTATION_PREFIX,
  LEGACY_ANNOTATION_PREFIX,
  type ServiceAnnotationName,
} from '../../model/service/service-annotations.ts'
import { formatIp, type Ip } from '../../net/ip.ts'
import { listNamespacesWithUnknownLabels, NAMESPACE_DEPENDENT_ERROR_CODES } from '../api-server-defaults.ts'

/**
 * Yields warnings for unsatisfiable address requests, in Service order. If two Services request or hold the same
 * address, the later one gets the warning.
 */
export function* checkAddressRequests(subject: LintContext): Generator<Problem> {
  const objects = new Map(subject.objects.map((object) => [getObjectKey(object), object]))
  const allocations = buildOtherClassAllocationTable(subject)
  if (allocations) yield* loadAndLintReservations(allocations, subject.objects)

  const isUncertain = createUncertaintyCheck(subject)
  const findPool = allocations ? (ip: Ip) => allocations.findPool(ip) : undefined
  // The Services that have claimed each address so far.
  const usages = new Map<string, ServicesSharingAddress>()

  for (const service of subject.services) {
    const object = objects.get(buildObjectKey('Service', service.namespace, service.name))
    if (!object) continue

    const error = findAllocationError(service, allocations)
    const shouldReport = error && !isUncertain(error, service) && !isReportedOnOtherObject(error, service)
    if (shouldReport) {
      const { code, message } = error
      yield buildLintWarning(object, { field: findErrorField(service, code), code, message })
    }

    for (const { key, code, message } of checkForeignAnnotations(service, findPool)) {
      yield buildLintWarning(object, { field: formatFieldPath(['metadata', 'annotations', key]), code, message })
    }

    // A Service whose request fails claims no address. The exception is a Service whose AddressReservation has no
    // address yet: that Service claims the reservation's future address.
    const request = parseAllocationRequest(service, allocations ?? undefined)
    const requestedIps = error ? listUnallocatedReservation(request, error) : listRequestedIps(request, allocations)
    yield* checkDuplicateRequests({ ...request, requestedIps }, object, usages)
  }
}

/**
 * Builds an allocation table that contains only the addresses of Services with another loadBalancerClass. Returns null
 * if the pools are not known.
 */
export function buildOtherClassAllocationTable(subject: LintContext): AllocationTable | null {
  if (!arePoolsKnown(subject)) return null

  const allocations = new AllocationTable(subject.draft.model.pools)
  for (const service of subject.others ?? []) allocations.setForeignAddresses(service.key, getStatusAddresses(service))
  return allocations
}

/**
 * Returns true if the manifests define pools and all of them are valid. Otherwise the pools may be in other files, or
 * allocation results would be unreliable.
 */
function arePoolsKnown({ draft, invalidKinds }: LintContext): boolean {
  const hasPoolError = draft.problems.some(
    ({ severity, object }) => severity === 'error' && object.kind === 'IPAddressPool',
  )
  return draft.model.pools.length > 0 && !hasPoolError && !invalidKinds.has('IPAddressPool')
}

/**
 * Returns the allocation error for the Service, or null if it can get an address. Without an allocation table, only
 * requests that are invalid in every cluster fail.
 */
export function findAllocationError(service: Service, allocations: AllocationTable | null): AllocationError | null {
  if (!allocations) {
    const { requested } = parseAllocationRequest(service)
    return requested.ok ? null : requested.error
  }

  // The allocation is only a trial. It is released at once, so that it does not affect the next Service.
  const { error } = convergeService(allocations, service)
  allocations.release(service.key)
  return error
}

/**
 * Returns a predicate that reports whether an allocation error depends on a Namespace or AddressReservation that is not
 * in the manifests.
 */
function createUncertaintyCheck(subject: LintContext): (error: AllocationError, service: Service) => boolean {
  const unknownNamespaces = listNamespacesWithUnknownLabels(subject.objects)
  const hasReservations = subject.objects.some(({ kind }) => kind === RESERVATION_KIND)
  return ({ code }, { namespace }) => {
    if (code === 'unknownReservation') return !hasReservations
    return unknownNamespaces.has(namespace) && NAMESPACE_DEPENDENT_ERROR_CODES.has(code)
  }
}

/**
 * Returns true if the allocation error is already reported on the AddressReservation or GlobalService that specifies
 * the address.
 */
function isReportedOnOtherObject({ code }: AllocationError, { annotations }: Service): boolean {
  return (
    code === 'invalidReservation' ||
    (code === 'addressInNoPool' && Object.hasOwn(annotations, FLEET_ADDRESS_ANNOTATION))
  )
}

/** Returns the path of the Service field that contains the failed request. */
export function findErrorField(service: Service, code: AllocationError['code']): string {
  switch (code) {
    case 'unknownFamily':
      return 'spec.clusterIP'
    case 'notEnoughClusterIPs':
      return 'spec.ipFamilyPolicy'
    case 'objectTooLarge':
      return '' // The message names the field, which may belong to the Namespace.
    case 'unknownPool':
    case 'poolMismatch':
      return findAnnotationField(service, 'address-pool') ?? ''
    default:
      return findAddressField(service) ?? findAnnotationField(service, 'address-pool') ?? 'spec.type'
  }
}

/**
 * Returns the path of the field with which the Service requests a specific address, or undefined if it requests none.
 */
function findAddressField(service: Service): string | undefined {
  if (Object.hasOwn(service.annotations, RESERVATION_ANNOTATION)) {
    return formatFieldPath(['metadata', 'annotations', RESERVATION_ANNOTATION])
  }

  const { foreignAnnotation } = parseAllocationRequest(service)
  if (foreignAnnotation) return formatFieldPath(['metadata', 'annotations', foreignAnnotation])

  const annotationField = findAnnotationField(service, 'loadBalancerIPs')
  if (annotationField !== undefined) return annotationField

  if (service.loadBalancerIp !== '') return 'spec.loadBalancerIP'
  return service.externalIps.length > 0 ? 'spec.externalIPs' : undefined
}

function findAnnotationField({ annotations }: Service, name: ServiceAnnotationName): string | undefined {
  const key = [ANNOTATION_PREFIX, LEGACY_ANNOTATION_PREFIX]
    .map((prefix) => prefix + name)
    .find((known) => Object.hasOwn(annotations, known))
  return key === undefined ? undefined : formatFieldPath(['metadata', 'annotations', key])
}

/**
 * Returns the addresses that the Service requests or holds. Omits any address that is being moved from this Service to
 * another Service.
 */
function listRequestedIps(
  { service, requested }: AllocationRequest,
  allocations: AllocationTable | null,
): readonly string[] {
  const hasExplicitRequest = requested.ok && requested.ips.length > 0
  const addresses = hasExplicitRequest ? requested.ips.map(formatIp) : getStatusAddresses(service)

  return addresses.filter((address) => {
    const reservation = allocations?.reservations.findReservations(address)[0]
    return !reservation || findPendingMoveSourceService(reservation) !== service.key
  })
}

/**
 * Returns a placeholder for the address of the Service's AddressReservation if the controller has not allocated it yet.
 * Two Services that name the same reservation get the same placeholder, so their conflict is still found.
 */
function listUnallocatedReservation({ reservation }: AllocationRequest, { code }: AllocationError): readonly string[] {
  const isUnallocated = code === 'invalidReservation' && reservation?.addresses.length === 0
  return isUnallocated ? [`the address of AddressReservation ${reservation.name}`] : []
}

type ResolvedRequest = AllocationRequest & Readonly<{ requestedIps: readonly string[] }>

/** Records the Service in `usages` for each of its addresses, or yields a warning if it cannot share that address. */
function* checkDuplicateRequests(
  { service, sharing, requestedIps }: ResolvedRequest,
  object: KubeObject,
  usages: Map<string, ServicesSharingAddress>,
): Generator<Problem> {
  for (const address of requestedIps) {
    const usage = usages.getOrInsertComputed(address, () => new ServicesSharingAddress())

    const conflict = usage.findConflict(service.key, sharing)
    if (!conflict) {
      usage.add(service.key, sharing)
      continue
    }

    const field = findAddressField(service) ?? ''
    const message = `${address} ${describeSharingConflict(conflict, sharing)}`
    yield buildLintWarning(object, { field, code: 'duplicateAddressRequest', message })
  }
}

/** Returns the rest of a message that starts with the address, such as `is also requested by default/web …`. */
function describeSharingConflict(conflict: SharingConflict, sharing: SharingParams): string {
  const effect = 'One of the Services will not get the address.'
  if (conflict.type === 'port') {
    return `is also requested by ${conflict.user} with the same port ${conflict.port}. ${effect} Change the port or the address.`
  }

  const { users, existing } = conflict
  const prefixText = `is also requested by ${formatList(users)}`
  const mismatch = findSharingMismatch(sharing, existing)

  if (mismatch === 'namespace') {
    return `${prefixText}. ${effect} ${CROSS_NAMESPACE_RULE}. Set that annotation, or request another address.`
  }
  if (mismatch === 'noKey') {
    return `${prefixText}. ${effect} ${describeHowToShare(sharing, existing)}`
  }
  if (mismatch === 'key') {
    return `${prefixText} with sharing key ${quoteUserString(existing.sharingKey)} instead of ${quoteUserString(sharing.sharingKey)}. ${effect} Use the same sharing key.`
  }
  return `${prefixText}. ${effect} To share the address, these Services ${BACKENDS_RULE}.`
}
