// SPDX-License-Identifier: Apache-2.0
/**
 * Redacts references to other namespaces in messages. Anyone with access to a namespace can read the events, conditions
 * and status of its objects, so these must contain no name, label or sharing key from another namespace. Messages that
 * mention a second object format it with these functions. `reader` is always the `namespace/name` of the object that
 * receives the message.
 */
import type { Reservation } from './reservation.ts'

/**
 * Returns whether the object `key` (`namespace/name`) is in the namespace of `reader`, so that a message may name it.
 */
export function isVisibleTo(reader: string, key: string): boolean {
  return key.startsWith(reader.slice(0, reader.indexOf('/') + 1))
}

/**
 * Formats a Service for a message to `reader`: `shop/web` within the reader's namespace, and otherwise `a Service of
 * another namespace`.
 */
export function describeService(reader: string, key: string): string {
  return isVisibleTo(reader, key) ? key : 'a Service of another namespace'
}

/**
 * Formats several Services for a message to `reader`. All Services in other namespaces collapse into one anonymous
 * entry.
 */
export function describeServices(reader: string, keys: readonly string[]): readonly string[] {
  return [...new Set(keys.map((key) => describeService(reader, key)))]
}

/**
 * Formats an object for a message to `reader`: `GlobalService shop/web` within the reader's namespace, and otherwise `a
 * GlobalService of another namespace`.
 */
export function describeObject(reader: string, kind: string, key: string): string {
  return isVisibleTo(reader, key) ? `${kind} ${key}` : `a ${kind} of another namespace`
}

/**
 * Formats an AddressReservation for a message to `reader`. It is named only if it applies to the reader's namespace,
 * because its name often reveals its owner.
 */
export function describeReservation(reader: string, { name, namespaces, service, takeFrom }: Reservation): string {
  const concerned = [service, takeFrom, ...namespaces.map((namespace) => `${namespace}/`)]
  return concerned.some((key) => isVisibleTo(reader, key)) ? `AddressReservation ${name}` : 'an AddressReservation'
}
