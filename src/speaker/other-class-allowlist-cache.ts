// SPDX-License-Identifier: Apache-2.0
import type { ObjectWatchEvent } from '../lib/kube-object.ts'
import { formatApprovedAddressEntry, parseApprovedAddresses } from '../model/pool/other-class-address-allowlist.ts'

/**
 * Caches the addresses that the controller has approved for Services of other load balancer classes
 * (model/pool/other-class-address-allowlist.ts).
 */
export class OtherClassAddressAllowlistCache {
  #approvals: ReadonlySet<string> = new Set()

  /**
   * Applies a watch event for the approvals ConfigMap and returns the addresses whose approvals changed. Deletions are
   * ignored, because the controller recreates the ConfigMap and no address may be withdrawn in the meantime.
   */
  apply({ type, object }: ObjectWatchEvent): readonly string[] {
    if (type === 'deleted') return []

    const before = this.#approvals
    this.#approvals = parseApprovedAddresses(object)

    // Each entry is the key of a Service, a space, and an address.
    const changedEntries = before.symmetricDifference(this.#approvals)
    return Array.from(changedEntries, (entry) => entry.slice(entry.indexOf(' ') + 1))
  }

  /**
   * Returns whether a Service (`namespace/name`) of another load balancer class is approved to use the address (in
   * canonical form).
   */
  isAllowed(service: string, address: string): boolean {
    return this.#approvals.has(formatApprovedAddressEntry(service, address))
  }
}
