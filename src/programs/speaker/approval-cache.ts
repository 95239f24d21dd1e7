// SPDX-License-Identifier: Apache-2.0
import type { ObjectEvent } from '../../lib/object.ts'
import { formatApproval, parseApprovals } from '../../model/approved-addresses.ts'

/** Tracks which addresses the controller has approved for Services of other classes (model/approved-addresses.ts). */
export class ApprovalCache {
  #approvals: ReadonlySet<string> = new Set()

  /**
   * Takes an event about the ConfigMap, and returns the addresses whose approvals have changed. A deletion changes nothing:
   * the controller creates the ConfigMap again, and no address may be withdrawn meanwhile.
   */
  apply({ type, object }: ObjectEvent): readonly string[] {
    if (type === 'deleted') return []
    const before = this.#approvals
    this.#approvals = parseApprovals(object)
    return Array.from(before.symmetricDifference(this.#approvals), (line) => line.slice(line.indexOf(' ') + 1))
  }

  /** Whether the Service (`namespace/name`) of another class may use the address (canonical text). */
  permits(service: string, address: string): boolean {
    return this.#approvals.has(formatApproval(service, address))
  }
}
