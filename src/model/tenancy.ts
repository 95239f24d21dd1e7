// SPDX-License-Identifier: Apache-2.0
/**
 * What a message may say about other objects. The events, conditions and status of an object can be read by everybody with
 * access to its namespace, so they contain no string of another namespace: no name, no label and no sharing key. A message
 * about a second object gets the words for it from here. `reader` is always the `namespace/name` of the object that gets the message.
 */
import type { Reservation } from './reservation.ts'

/** Whether the object `key` (`namespace/name`) is in the reader's namespace, so that a message may quote it. */
export function isVisibleTo(reader: string, key: string): boolean {
  return key.startsWith(reader.slice(0, reader.indexOf('/') + 1))
}

/** Returns `shop/web` within the reader's namespace, and otherwise `a Service of another namespace`. */
export function describeService(reader: string, key: string): string {
  return isVisibleTo(reader, key) ? key : 'a Service of another namespace'
}

/** Describes several Services. All those of other namespaces become one entry. */
export function describeServices(reader: string, keys: readonly string[]): readonly string[] {
  return [...new Set(keys.map((key) => describeService(reader, key)))]
}

/** Returns `GlobalService shop/web` within the reader's namespace, and otherwise `a GlobalService of another namespace`. */
export function describeObject(reader: string, kind: string, key: string): string {
  return isVisibleTo(reader, key) ? `${kind} ${key}` : `a ${kind} of another namespace`
}

/** Names an AddressReservation only if it is for the reader's namespace, because its name often says whom it is for. */
export function describeReservation(reader: string, { name, namespaces, service, takeFrom }: Reservation): string {
  const concerned = [service, takeFrom, ...namespaces.map((namespace) => `${namespace}/`)]
  return concerned.some((key) => isVisibleTo(reader, key)) ? `AddressReservation ${name}` : 'an AddressReservation'
}
