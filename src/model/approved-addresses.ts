// SPDX-License-Identifier: Apache-2.0
/**
 * The ConfigMap in which the leading controller lists the addresses that speakers may announce for Services of other classes
 * (spec.announceClasses). Speakers may not read AddressReservations, because those contain the sharing keys of tenants.
 *
 * It is an allowlist, so an address that the controller has not checked, or that does not fit, is not announced. Each line of
 * `data.addresses` is one approval: `namespace/name address`.
 */
import type { KubeObject } from '../lib/object.ts'
import { textAt } from '../lib/unchecked.ts'

export const APPROVED_ADDRESSES = 'metallb-approved-addresses'
/** An approval has at most 168 bytes, and a ConfigMap at most 1 MiB. */
export const MAX_APPROVALS = 5000

/** Whether the object is a ConfigMap with the name of the allowlist, in any namespace. */
export function isApprovalList({ kind, metadata }: KubeObject): boolean {
  return kind === 'ConfigMap' && metadata.name === APPROVED_ADDRESSES
}

/** Returns the approval of an address (canonical text) for a Service (`namespace/name`). */
export function formatApproval(service: string, address: string): string {
  return `${service} ${address}`
}

/** Returns the first MAX_APPROVALS lines of the ConfigMap. A malformed line matches no Service, so it approves nothing. */
export function parseApprovals(object: KubeObject): ReadonlySet<string> {
  const lines = textAt(object['data'], 'addresses').split('\n', MAX_APPROVALS)
  return new Set(lines.filter((line) => line !== ''))
}

/** Returns the `data` of the ConfigMap that `parseApprovals` reads. */
export function formatApprovals(approvals: ReadonlySet<string>): Readonly<{ addresses: string }> {
  return { addresses: [...approvals].toSorted().join('\n') }
}
