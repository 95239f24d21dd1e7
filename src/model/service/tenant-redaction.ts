// SPDX-License-Identifier: Apache-2.0
/**
 * Redacts references to other namespaces in messages. Anyone with access to a namespace can read the events, conditions
 * and status of its objects, so these must contain no name, label or sharing key from another namespace. Messages that
 * mention a second object format it with these functions. `reader` is always the `namespace/name` of the object that
 * receives the message.
 */
import type { Reservation } from '../pool/reservation.ts'

/**
 * Returns whether the object `key` (`namespace/name`) is in the same namespace as `reader`, the object that receives a
 * message. Only then may the message name it.
 */
export function isInSameNamespace(reader: string, key: string): boolean {
  return key.startsWith(reader.slice(0, reader.indexOf('/') + 1))
}

/**
 * Formats a Service for a message that the tenant `reader` will see: `shop/web` within the reader's namespace, and
 * otherwise `a Service of another namespace`.
 */
export function describeServiceForTenant(reader: string, key: string): string {
  return isInSameNamespace(reader, key) ? key : 'a Service of another namespace'
}

/**
 * Formats several Services for a message that the tenant `reader` will see. All Services in other namespaces collapse
 * into one anonymous entry.
 */
export function describeServicesForTenant(reader: string, keys: readonly string[]): readonly string[] {
  return [...new Set(keys.map((key) => describeServiceForTenant(reader, key)))]
}

/**
 * Formats an object for a message that the tenant `reader` will see: `GlobalService shop/web` within the reader's
 * namespace, and otherwise `a GlobalService of another namespace`.
 */
export function describeObjectForTenant(reader: string, kind: string, key: string): string {
  return isInSameNamespace(reader, key) ? `${kind} ${key}` : `a ${kind} of another namespace`
}

/**
 * Formats an AddressReservation for a message that the tenant `reader` will see. The reservation is named only if it
 * applies to the reader's namespace, because its name often reveals its owner.
 */
export function describeReservationForTenant(
  reader: string,
  { name, namespaces, service, takeFrom }: Reservation,
): string {
  const related = [service, takeFrom, ...namespaces.map((namespace) => `${namespace}/`)]
  return related.some((key) => isInSameNamespace(reader, key)) ? `AddressReservation ${name}` : 'an AddressReservation'
}
