// SPDX-License-Identifier: Apache-2.0
import { keyOf, type ObjectEvent } from '../../lib/object.ts'
import { type Fields, isRecord } from '../../lib/unchecked.ts'

const KINDS: ReadonlySet<string> = new Set(['IPAddressPool', 'BGPPeer', 'ConfigurationState'])

/** The statuses of pools, BGPPeers and the configuration in the API, so that an unchanged status is not written again. */
export class Statuses {
  readonly #namespace: string
  readonly #told = new Map<string, Fields>()
  readonly #sent = new Map<string, Fields>()

  /** `namespace` is the namespace in which these objects count. */
  constructor(namespace: string) {
    this.#namespace = namespace
  }

  /** Takes an event; returns true if it concerns such an object. */
  take({ type, object: { kind, metadata, status } }: ObjectEvent): boolean {
    if (!KINDS.has(kind) || metadata.namespace !== this.#namespace) return false
    // Those of the speakers are not ours to write, and a stolen speaker can make many.
    if (kind === 'ConfigurationState' && metadata.name !== 'controller') return false
    const key = keyOf(kind, this.#namespace, metadata.name)
    // An object without a status says nothing about a pending write.
    if (type === 'applied' && !isRecord(status)) return true
    this.#sent.delete(key)
    if (isRecord(status) && type === 'applied') this.#told.set(key, status)
    else this.#told.delete(key)
    return true
  }

  /** Returns undefined if there is no such object or it has no status. */
  get(kind: string, name: string): Fields | undefined {
    const key = keyOf(kind, this.#namespace, name)
    return this.#sent.get(key) ?? this.#told.get(key)
  }

  /** Records a pending write. */
  set(kind: string, name: string, status: Fields): void {
    this.#sent.set(keyOf(kind, this.#namespace, name), status)
  }

  /** Removes a pending write that failed. */
  unset(kind: string, name: string): void {
    this.#sent.delete(keyOf(kind, this.#namespace, name))
  }

  /** Forgets all pending writes, which may have failed: what the API server reports counts. */
  dropWrites(): void {
    this.#sent.clear()
  }
}
