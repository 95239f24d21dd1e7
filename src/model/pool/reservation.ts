// SPDX-License-Identifier: Apache-2.0
/**
 * Parses AddressReservations, the only place that records which Service has or had an address
 * (docs/dev/design/controller.md#address-reservations). An object that an administrator creates has a spec and is a
 * `Reservation`. An object that the controller creates has only a status and is a `RetentionRecord`.
 */

import * as v from 'valibot'
import type { Problem } from '../../lib/config-problem.ts'
import { isAddressRetentionRecord, type KubeObject, toObjectRef } from '../../lib/kube-object.ts'
import { SERVICE_KEY } from '../../lib/object-names.ts'
import { formatTime } from '../../lib/time-format.ts'
import { type UnstructuredObject } from '../../lib/unstructured.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import { quoteUserString } from '../message-format.ts'
import type { AddressReservationSpec, AddressReservationStatus } from '../resources.generated.ts'
import type { EntriesOf } from '../schema.ts'
import { lenientObject, orElse, RawText, Strings } from '../schema.ts'

/** Service annotation that names the AddressReservation to bind. */
export const RESERVATION_ANNOTATION = 'ipam.metallb.io/reservation'

/** A parsed AddressReservation that an administrator created. */
export type Reservation = Readonly<{
  name: string
  /**
   * Creation time in milliseconds since the Unix epoch. Of two reservations for the same address or Service, the older
   * one takes effect.
   */
  createdMs: number
  /** spec.pool, or '' for whichever pool contains the addresses. */
  pool: string
  /** Reserved addresses in canonical form. Empty until the controller has chosen addresses from `pool`. */
  addresses: readonly string[]
  namespaces: readonly string[]
  /** spec.service: the Service that gets the addresses without an annotation, or '' if unset. */
  service: string
  /** spec.takeFrom: the Service from which the addresses are moved to spec.service, or '' if unset. */
  takeFrom: string
  /** spec.moveId of an AddressReservation, which distinguishes requests to move the addresses, or '' if unset. */
  moveId: string
  /** status.movedFrom and status.movedTo: the two Services of the last completed move, which is never repeated. */
  movedFrom: string
  movedTo: string
  /** status.boundServices: the Services that got the addresses through this reservation and still reference it. */
  boundServices: readonly string[]
  /**
   * Validation error in the spec, or null. The addresses of an invalid reservation stay reserved, and no Service gets
   * them.
   */
  error: Readonly<{ field: string; message: string }> | null
}>

/**
 * Record of the addresses that a Service has or had, which the controller stores as an AddressReservation without a
 * spec.
 */
export type RetentionRecord = Readonly<{
  service: string
  addresses: readonly string[]
  /**
   * - `InUse`: the Service has the addresses.
   * - `Retained`: the addresses are retained for the Service.
   * - `Remembered`: the Service gets the addresses again if they are still free.
   */
  state: 'InUse' | 'Retained' | 'Remembered'
  /** Time at which the current state began, in milliseconds since the Unix epoch. */
  sinceMs: number
  retainMs: number
  /** Sharing parameters of the Service (ipam/ip-sharing.ts). All are empty if it does not share its addresses. */
  sharingKey: string
  backendKey: string
  ports: readonly string[]
}>

const ReservationSpec = lenientObject({
  addresses: Strings,
  moveId: RawText,
  namespaces: Strings,
  pool: RawText,
  service: RawText,
  takeFrom: RawText,
} satisfies EntriesOf<AddressReservationSpec>)

/** The status of an AddressReservation of either sort. */
export const ReservationStatus = lenientObject({
  addresses: Strings,
  backends: RawText,
  boundServices: Strings,
  movedFrom: RawText,
  movedTo: RawText,
  observedMoveId: RawText,
  ports: Strings,
  retainSeconds: orElse(v.number(), 0),
  sharingKey: RawText,
  since: RawText,
  state: RawText,
} satisfies EntriesOf<AddressReservationStatus>)

/**
 * Returns the name of the AddressReservation in which the controller records the addresses that a Service
 * (`namespace/name`) has or had.
 */
export function getRetentionRecordName(service: string): string {
  return `service.${service.replace('/', '.')}`
}

/** Returns the namespace part of a Service key (`namespace/name`). */
export function getNamespaceOfServiceKey(service: string): string {
  return service.slice(0, service.indexOf('/'))
}

/**
 * Returns the key of a Service, given the name of the AddressReservation in which the controller records that Service's
 * addresses.
 */
export function parseRetentionRecordName(name: string): string {
  return name.split('.').slice(1).join('/')
}

/**
 * Parses an AddressReservation that an administrator created. Addresses that the controller chose are read from its
 * status.
 */
export function parseReservation(object: KubeObject): Reservation {
  const { metadata, status } = object
  const spec = v.parse(ReservationSpec, object['spec'])
  const statusAddresses = v.parse(ReservationStatus, status).addresses
  const addresses = pickOnePerFamily(spec.addresses.length > 0 ? spec.addresses : statusAddresses)

  // The last move and the bound Services in the status refer to the addresses in the status. They no longer apply once
  // the administrator has replaced one of those addresses in the spec.
  const isStatusCurrent = statusAddresses.every((address) => addresses.includes(address))

  return {
    ...parseReservationMoveAndBindStatus(isStatusCurrent ? status : {}, spec.moveId),
    moveId: spec.moveId,
    name: metadata.name,
    createdMs: Date.parse(metadata.creationTimestamp ?? '') || 0,
    pool: spec.pool,
    addresses,
    namespaces: spec.namespaces,
    service: spec.service,
    takeFrom: spec.takeFrom,
    error: validateSpec(spec),
  }
}

/**
 * Status fields of an AddressReservation that record the last move of its addresses between Services, and the Services
 * that got addresses through it.
 */
export type ReservationMoveAndBindStatus = Pick<Reservation, 'movedFrom' | 'movedTo' | 'boundServices'>

/** The values of status.reason of an AddressReservation. The CRD documents them. */
export type ReservationRejectionReason = 'Unusable' | 'ServiceNotHandled' | 'AllocationFailed' | 'NotAllocated'

/**
 * Returns whether an AddressReservation's status describes the request with this spec.moveId. metadata.generation is of
 * no use here: this kind has no status subresource, so status writes also increment the generation.
 */
export function isStatusOfMove(status: unknown, moveId: string): boolean {
  return v.parse(ReservationStatus, status).observedMoveId === moveId
}

/**
 * Parses the history fields of an AddressReservation's status. Missing fields are returned as empty. `movedFrom` and
 * `movedTo` are also empty if the move was completed for another spec.moveId.
 */
export function parseReservationMoveAndBindStatus(status: unknown, moveId: string): ReservationMoveAndBindStatus {
  const { movedFrom, movedTo, boundServices } = v.parse(ReservationStatus, status)
  return isStatusOfMove(status, moveId)
    ? { movedFrom, movedTo, boundServices }
    : { movedFrom: '', movedTo: '', boundServices }
}

function createSpecError(field: string, message: string): Reservation['error'] {
  return { field: `spec.${field}`, message }
}

/** Returns the first error in the spec of an AddressReservation, or null if the spec is valid. */
function validateSpec(spec: v.InferOutput<typeof ReservationSpec>): Reservation['error'] {
  const given = spec.addresses
  const invalid = given.find((text) => !parseIp(text))
  if (invalid !== undefined) {
    return createSpecError(
      'addresses',
      `${quoteUserString(invalid)} is not an IP address. Write an address such as 192.0.2.10.`,
    )
  }

  const families = new Set(given.map((text) => parseIp(text)?.family))
  if (families.size < given.length) {
    return createSpecError(
      'addresses',
      'Two addresses are of the same IP family. Write one address, or one of each family.',
    )
  }
  if (given.length === 0 && spec.pool === '') {
    return createSpecError('addresses', 'The reservation names no address. Set spec.addresses or spec.pool.')
  }

  for (const field of ['service', 'takeFrom'] as const) {
    const key = spec[field]
    if (key !== '' && !SERVICE_KEY.test(key)) {
      return createSpecError(field, `${quoteUserString(key)} is not a valid Service reference. Write NAMESPACE/NAME.`)
    }
  }

  const hasOtherReceiver = spec.service !== '' && spec.service !== spec.takeFrom
  if (spec.takeFrom !== '' && (given.length === 0 || !hasOtherReceiver)) {
    return createSpecError(
      'takeFrom',
      'spec.takeFrom requires spec.addresses and spec.service. List the address to move in spec.addresses. Name the Service that receives it in spec.service, which must differ from spec.takeFrom.',
    )
  }

  return null
}

/**
 * Validates an AddressReservation on its own, without other objects. `namespace` is the namespace in which reservations
 * take effect.
 */
export function validateReservationObject(object: KubeObject, namespace: string): readonly Problem[] {
  const ref = toObjectRef(object)
  const toProblems = (code: string, field: string, message: string): Problem[] => [
    { severity: 'error', object: ref, field, code, message, transient: false },
  ]

  if (ref.namespace !== namespace) {
    return toProblems(
      'wrongNamespace',
      'metadata.namespace',
      `An ${ref.kind} only takes effect in namespace ${namespace}. Create it there.`,
    )
  }

  if (!isAddressRetentionRecord(ref)) {
    const specError = validateSpec(v.parse(ReservationSpec, object['spec']))
    return specError ? toProblems('invalidReservation', specError.field, specError.message) : []
  }

  // The object has a name that is reserved for the controller's retention records. The controller writes those without
  // a spec, so an object with a spec must come from a user.
  if (object['spec'] === undefined) return []
  return toProblems(
    'invalidReservation',
    'metadata.name',
    'Names that begin with "service." are reserved for the controller. Choose another name.',
  )
}

/**
 * Parses the status of the named AddressReservation as the controller's record of the addresses that a Service has or
 * had. Returns null if it is not a valid record.
 */
export function parseRetentionRecord(name: string, status: unknown): RetentionRecord | null {
  const { state, since, retainSeconds, sharingKey, backends, ports, ...stored } = v.parse(ReservationStatus, status)
  const service = parseRetentionRecordName(name)
  const addresses = pickOnePerFamily(stored.addresses)
  const sinceMs = Date.parse(since)

  const isTimeValid = sinceMs >= 0 && sinceMs < MAX_TIME_MS
  if (state !== 'InUse' && state !== 'Retained' && state !== 'Remembered') return null
  if (!SERVICE_KEY.test(service) || addresses.length === 0 || !isTimeValid) return null

  return {
    service,
    addresses,
    state,
    sinceMs,
    retainMs: retainSeconds > 0 ? Math.min(retainSeconds * 1000, MAX_TIME_MS) : 0,
    sharingKey,
    backendKey: backends,
    ports,
  }
}

/**
 * Upper bound in milliseconds for timestamps and retainFor periods. It exceeds any real value, and the sum of two is
 * still a valid date.
 */
const MAX_TIME_MS = 1e14

/**
 * Serializes the record of the addresses that a Service has or had into the AddressReservation status that
 * `parseRetentionRecord` reads.
 */
export function buildRetentionStatus(record: RetentionRecord): UnstructuredObject {
  const { service, addresses, state, sinceMs, retainMs, sharingKey, backendKey, ports } = record
  return {
    addresses,
    service,
    state,
    since: new Date(sinceMs).toISOString(),
    message: state === 'Retained' ? `until ${formatRetentionExpiry(record)}` : '',
    retainSeconds: retainMs / 1000,
    sharingKey,
    backends: backendKey,
    ports,
  }
}

/** Formats the time at which a retained address becomes free, for messages. */
export function formatRetentionExpiry({ sinceMs, retainMs }: RetentionRecord): string {
  return formatTime(sinceMs + retainMs)
}

/** Returns the first valid address of each IP family in canonical form, IPv4 first. */
function pickOnePerFamily(texts: readonly string[]): readonly string[] {
  const ips = texts.flatMap((text) => parseIp(text) ?? [])
  return ['ipv4', 'ipv6']
    .flatMap((wantedFamily) => ips.find(({ family }) => family === wantedFamily) ?? [])
    .map(formatIp)
}
