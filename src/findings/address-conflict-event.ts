// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the Event `AddressConflict`. Tenants can create Events about their Services, so the reader uses only
 * validated annotations and builds the message itself.
 */
import type { AnyObject } from '../lib/kube-json.ts'

/**
 * An address conflict: the external host that claims a Service address, and the node and interface that observed it.
 */
export type ObservedAddressConflict = Readonly<Record<'address' | 'mac' | 'interface' | 'node', string>>

const ANNOTATION_PREFIX = 'metallb.io/conflict-'

/** Returns the human-readable description of a Layer 2 address conflict. */
export function formatAddressConflict({ address, mac, interface: link, node }: ObservedAddressConflict): string {
  return `Another host (${mac}) also uses the address ${address}. Node ${node} has seen that host on interface ${link}. Remove the address from the pool, and give the Service another one.`
}

/** Returns the annotations of an `AddressConflict` Event, such as `metallb.io/conflict-mac`. */
export function buildConflictAnnotations(conflict: ObservedAddressConflict): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(conflict).map(([field, value]) => [`${ANNOTATION_PREFIX}${field}`, value]))
}

/**
 * Parses an address conflict from the annotations of an untrusted Event. Returns null if an annotation is missing or
 * invalid.
 */
export function parseConflictEvent({ metadata }: AnyObject): ObservedAddressConflict | null {
  const read = (field: keyof ObservedAddressConflict, pattern: RegExp) =>
    pattern.exec(metadata?.annotations?.[`${ANNOTATION_PREFIX}${field}`] ?? '')?.[0]

  const address = read('address', /^[\da-f.:]{2,45}$/)
  const mac = read('mac', /^[\da-f:]{17}$/)
  const link = read('interface', /^\S{1,15}$/)
  const node = read('node', /^[\w.-]{1,253}$/)
  if (!address || !mac || !link || !node) return null

  return { address, mac, interface: link, node }
}
