// SPDX-License-Identifier: Apache-2.0
/**
 * Checks for Services whose address requests can never be satisfied. The controller's allocator runs on each Service in
 * isolation against an empty allocation table, so any error found here would persist even if addresses were freed.
 */

import { bookReservations } from '../../../advice/warnings/reservations.ts'
import { metallbObjects, type Subject, warning } from '../../../advice/warnings/subject.ts'
import { addressesOf } from '../../../ipam/address-lists.ts'
import { converge } from '../../../ipam/converge.ts'
import { Ledger } from '../../../ipam/ledger.ts'
import { findMoveSource } from '../../../ipam/promised.ts'
import type { Refusal } from '../../../ipam/refusal.ts'
import { requestOf } from '../../../ipam/request.ts'
import type { Request } from '../../../ipam/request-types.ts'
import { type SharingConflict, Usage } from '../../../ipam/sharing.ts'
import { formatIp } from '../../../lib/ip.ts'
import { type KubeObject, keyOf, keyOfObject, RESERVATION } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { fieldText } from '../../../lib/problem.ts'
import { type AnnotationName, LEGACY_PREFIX, PREFIX } from '../../../model/annotations.ts'
import { FLEET_ADDRESS } from '../../../model/fleet.ts'
import { BINDS } from '../../../model/reservation.ts'
import type { IPAddressPoolSpec } from '../../../model/resources.generated.ts'
import type { Service } from '../../../model/service.ts'
import { list, quote } from '../../../model/wording.ts'

/**
 * Yields warnings for unsatisfiable address requests, in Service order. If two Services request or hold the same
 * address, the later one gets the warning.
 */
export function* requestWarnings(subject: Subject): Generator<Problem> {
  const objects = new Map(subject.objects.map((object) => [keyOfObject(object), object]))
  const ledger = ledgerOf(subject)
  if (ledger) yield* bookReservations(ledger, subject.objects)
  const isUncertain = uncertainty(subject)
  const usages = new Map<string, Usage>()
  for (const service of subject.services) {
    const object = objects.get(keyOf('Service', service.namespace, service.name))
    if (!object) continue
    const refusal = refusalOf(service, ledger)
    if (refusal && !isUncertain(refusal, service) && !isSaidElsewhere(refusal, service)) {
      const { code, message } = refusal
      yield warning(object, { field: fieldOf(service, code), code, message })
    }
    const request = requestOf(service, ledger ?? undefined)
    const wishes = refusal ? unchosenOf(request, refusal) : wishesOf(request, ledger)
    yield* askedTwice({ ...request, wishes }, object, usages)
  }
}

/**
 * Builds an allocation table that contains only the addresses of Services with another loadBalancerClass. Returns null
 * if the pools are not known.
 */
export function ledgerOf(subject: Subject): Ledger | null {
  if (!poolsAreKnown(subject)) return null
  const ledger = new Ledger(subject.draft.model.pools)
  for (const service of subject.others ?? []) ledger.reserveForeign(service.key, addressesOf(service))
  return ledger
}

/**
 * Returns true if the manifests define pools and all of them are valid. Otherwise the pools may be in other files, or
 * allocation results would be unreliable.
 */
function poolsAreKnown({ draft, unusable }: Subject): boolean {
  const wrong = draft.problems.some(({ severity, object }) => severity === 'error' && object.kind === 'IPAddressPool')
  return draft.model.pools.length > 0 && !wrong && !unusable.has('IPAddressPool')
}

/**
 * Returns the allocation error for the Service, or null if it can get an address. Without an allocation table, only
 * requests that are invalid in every cluster fail.
 */
function refusalOf(service: Service, ledger: Ledger | null): Refusal | null {
  if (!ledger) {
    const { wanted } = requestOf(service)
    return wanted.ok ? null : wanted.refusal
  }
  const { refusal } = converge(ledger, service)
  ledger.release(service.key)
  return refusal
}

/**
 * Returns a predicate that reports whether an allocation error depends on a Namespace or AddressReservation that is not
 * in the manifests.
 */
function uncertainty(subject: Subject): (refusal: Refusal, service: Service) => boolean {
  const known = new Set(subject.objects.filter(({ kind }) => kind === 'Namespace').map(({ metadata }) => metadata.name))
  const byLabels = metallbObjects(subject, 'IPAddressPool').some(({ spec }) => {
    const { serviceAllocation } = (spec ?? {}) as Partial<IPAddressPoolSpec>
    return (serviceAllocation?.namespaceSelectors ?? []).length > 0
  })
  const hasReservations = subject.objects.some(({ kind }) => kind === RESERVATION)
  return ({ code }, { namespace }) => {
    if (code === 'unknownReservation') return !hasReservations
    return byLabels && !known.has(namespace) && (code === 'noAvailablePool' || code === 'poolNotForService')
  }
}

/**
 * Returns true if the allocation error is already reported on the AddressReservation or GlobalService that specifies
 * the address.
 */
function isSaidElsewhere({ code }: Refusal, { annotations }: Service): boolean {
  return code === 'invalidReservation' || (code === 'addressInNoPool' && Object.hasOwn(annotations, FLEET_ADDRESS))
}

/** Returns the path of the Service field that contains the failed request. */
function fieldOf(service: Service, code: Refusal['code']): string {
  switch (code) {
    case 'unknownFamily':
      return 'spec.clusterIP'
    case 'notEnoughClusterIPs':
      return 'spec.ipFamilyPolicy'
    case 'unknownPool':
    case 'poolMismatch':
      return fieldOfAnnotation(service, 'address-pool') ?? ''
    default:
      return fieldOfAddresses(service) ?? fieldOfAnnotation(service, 'address-pool') ?? 'spec.type'
  }
}

function fieldOfAddresses(service: Service): string | undefined {
  if (Object.hasOwn(service.annotations, BINDS)) return fieldText(['metadata', 'annotations', BINDS])
  const external = service.externalIps.length === 0 ? undefined : 'spec.externalIPs'
  return (
    fieldOfAnnotation(service, 'loadBalancerIPs') ?? (service.loadBalancerIp === '' ? external : 'spec.loadBalancerIP')
  )
}

function fieldOfAnnotation({ annotations }: Service, name: AnnotationName): string | undefined {
  const key = [PREFIX, LEGACY_PREFIX].map((prefix) => prefix + name).find((known) => Object.hasOwn(annotations, known))
  return key === undefined ? undefined : fieldText(['metadata', 'annotations', key])
}

/**
 * Returns the addresses that the Service requests or holds, excluding those that are being moved from it to another
 * Service.
 */
function wishesOf({ service, wanted }: Request, ledger: Ledger | null): readonly string[] {
  const addresses = wanted.ok && wanted.ips.length > 0 ? wanted.ips.map(formatIp) : addressesOf(service)
  return addresses.filter((address) => {
    const reservation = ledger?.promises.reservationsOf(address)[0]
    return !reservation || findMoveSource(reservation) !== service.key
  })
}

/**
 * Returns a placeholder for the address of the Service's AddressReservation if the controller has not allocated it yet.
 */
function unchosenOf({ reservation }: Request, { code }: Refusal): readonly string[] {
  const isOpen = code === 'invalidReservation' && reservation?.addresses.length === 0
  return isOpen ? [`the address of AddressReservation ${reservation.name}`] : []
}

type Wishing = Request & Readonly<{ wishes: readonly string[] }>

function* askedTwice(
  { service, terms, wishes }: Wishing,
  object: KubeObject,
  usages: Map<string, Usage>,
): Generator<Problem> {
  for (const address of wishes) {
    const usage = usages.get(address) ?? new Usage()
    usages.set(address, usage)
    const conflict = usage.conflict(service.key, terms)
    if (!conflict) usage.add(service.key, terms)
    else {
      const message = `${address} ${describe(conflict, terms.sharingKey)}`
      yield warning(object, { field: fieldOfAddresses(service) ?? '', code: 'addressAskedTwice', message })
    }
  }
}

function describe(conflict: SharingConflict, ours: string): string {
  if (conflict.type === 'port') {
    return `is asked for by ${conflict.user} too, with the same port ${conflict.port}; change the port or the address`
  }
  const { users, theirs } = conflict
  const also = `is asked for by ${list(users)} too`
  if (ours === '' || theirs.sharingKey === '') {
    return `${also}; ask for another address, or give all of them one value of ${PREFIX}allow-shared-ip`
  }
  if (ours !== theirs.sharingKey) {
    return `${also}, under the sharing key ${quote(theirs.sharingKey)} and not ${quote(ours)}; make the keys equal`
  }
  return `${also}; to share it, make externalTrafficPolicy Cluster, or Local with one selector, for all of them`
}
