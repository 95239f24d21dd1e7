// SPDX-License-Identifier: Apache-2.0
import { keyOf, type ObjectEvent } from '../../lib/object.ts'
import { type Fields, isRecord } from '../../lib/unchecked.ts'

const KINDS: ReadonlySet<string> = new Set(['IPAddressPool', 'BGPPeer', 'ConfigurationState'])

/**
 * Caches the statuses of IPAddressPools, BGPPeers and the controller's ConfigurationState, so that unchanged statuses
 * are not written again.
 */
export class Statuses {
  readonly #namespace: string
  readonly #told = new Map<string, Fields>()
  readonly #sent = new Map<string, Fields>()

  /** Creates an empty cache that ignores objects outside `namespace`. */
  constructor(namespace: string) {
    this.#namespace = namespace
  }

  /** Applies a watch event. Returns true if it concerns an object whose status is cached. */
  take({ type, object: { kind, metadata, status } }: ObjectEvent): boolean {
    if (!KINDS.has(kind) || metadata.namespace !== this.#namespace) return false
    // The controller never writes the speakers' ConfigurationStates, and a compromised speaker could create many.
    if (kind === 'ConfigurationState' && metadata.name !== 'controller') return false
    const key = keyOf(kind, this.#namespace, metadata.name)
    // An event without a status does not invalidate a pending write.
    if (type === 'applied' && !isRecord(status)) return true
    this.#sent.delete(key)
    if (isRecord(status) && type === 'applied') this.#told.set(key, status)
    else this.#told.delete(key)
    return true
  }

  /** Returns the pending or stored status of an object, or undefined if the object or its status does not exist. */
  get(kind: string, name: string): Fields | undefined {
    const key = keyOf(kind, this.#namespace, name)
    return this.#sent.get(key) ?? this.#told.get(key)
  }

  /** Records a status whose write is pending. */
  set(kind: string, name: string, status: Fields): void {
    this.#sent.set(keyOf(kind, this.#namespace, name), status)
  }

  /** Discards a pending status whose write has failed. */
  unset(kind: string, name: string): void {
    this.#sent.delete(keyOf(kind, this.#namespace, name))
  }

  /** Discards all pending statuses, whose writes may have failed, and reverts to the stored ones. */
  dropWrites(): void {
    this.#sent.clear()
  }
}
