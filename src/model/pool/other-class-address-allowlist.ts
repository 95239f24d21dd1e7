// SPDX-License-Identifier: Apache-2.0
/**
 * The ConfigMap in which the leading controller lists the addresses that speakers may announce for Services of other
 * classes (spec.announceClasses). Speakers are not allowed to read AddressReservations, which contain the sharing keys
 * of tenants.
 *
 * The list is an allowlist, so an address is not announced if the controller has not checked it, or if it does not fit
 * into the list. Each line of `data.addresses` is one approval: `namespace/name address`.
 */
import type { KubeObject } from '../../lib/kube-object.ts'
import { getNestedString } from '../../lib/unstructured.ts'

export const APPROVED_ADDRESSES_CONFIG_MAP = 'metallb-approved-addresses'
/**
 * Maximum number of entries in the allowlist of approved addresses. An entry has at most 168 bytes, and a ConfigMap at
 * most 1 MiB.
 */
export const MAX_APPROVED_ADDRESSES = 5000

/**
 * Returns whether the object is a ConfigMap, in any namespace, with the name of the allowlist that approves addresses
 * for Services.
 */
export function isApprovedAddressesConfigMap({ kind, metadata }: KubeObject): boolean {
  return kind === 'ConfigMap' && metadata.name === APPROVED_ADDRESSES_CONFIG_MAP
}

/** Formats the allowlist entry that approves an address (in canonical text form) for a Service (`namespace/name`). */
export function formatApprovedAddressEntry(service: string, address: string): string {
  return `${service} ${address}`
}

/**
 * Parses the first MAX_APPROVED_ADDRESSES lines of the ConfigMap that lists which addresses are approved for which
 * Services. A malformed line matches no Service, so it approves nothing.
 */
export function parseApprovedAddresses(object: KubeObject): ReadonlySet<string> {
  const lines = getNestedString(object['data'], 'addresses').split('\n', MAX_APPROVED_ADDRESSES)
  return new Set(lines.filter((line) => line !== ''))
}

/** Formats allowlist entries as the `data` of the approved-addresses ConfigMap, which `parseApprovedAddresses` reads. */
export function formatApprovedAddressesData(approvals: ReadonlySet<string>): Readonly<{ addresses: string }> {
  return { addresses: [...approvals].toSorted().join('\n') }
}
