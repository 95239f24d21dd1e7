// SPDX-License-Identifier: Apache-2.0
/**
 * Implements MetalLB's IP address sharing. Services may share an address if their sharing keys (annotation
 * allow-shared-ip) are equal and not empty, they either select the same backends or both use externalTrafficPolicy
 * Cluster, and no port is used twice.
 */

import { findTruncatedField, type SizeLimitedField } from '../lib/cached-field-size-limits.ts'
import type { Service } from '../model/service.ts'
import { getAnnotation, hasAnnotation } from '../model/service-annotations.ts'

/** Properties of a Service that decide whether it may share an address with another Service. */
export type SharingParams = Readonly<{
  /**
   * Namespace of the Service. It does not affect sharing, but decides which retained address an exhausted pool
   * reassigns to the Service.
   */
  namespace: string
  /** Value of the allow-shared-ip annotation, or '' if the Service does not share its address. */
  sharingKey: string
  /**
   * Canonical Pod selector for externalTrafficPolicy Local, where a node forwards only to local Pods and all sharers
   * must therefore select the same Pods. It is '' for Cluster, where any node can serve the traffic.
   */
  backendKey: string
  /**
   * The Service's sharing key and backend key (its Pod selector) combined into one string, or '' if the Service does
   * not share its address.
   */
  key: string
  /** Ports of the Service in the form `TCP/80`, without duplicates. */
  ports: readonly string[]
}>

/**
 * Returns the sharing parameters of a Service. If a relevant field is truncated, the Service shares with no other
 * Service.
 */
export function getSharingParams(service: Service): SharingParams {
  if (findTruncatedSharingField(service))
    return { namespace: service.namespace, sharingKey: '', backendKey: '', key: '', ports: [] }
  const sharingKey = getAnnotation(service, 'allow-shared-ip') ?? ''
  const backendKey = service.externalTrafficPolicy === 'Local' ? formatSelector(service.podSelector) : ''
  return {
    namespace: service.namespace,
    sharingKey,
    backendKey,
    key: sharingKey === '' ? '' : JSON.stringify([sharingKey, backendKey]),
    ports: [...new Set(service.ports.map(({ protocol, port }) => `${protocol}/${port}`))],
  }
}

function formatSelector(selector: Readonly<Record<string, string>>): string {
  return Object.keys(selector)
    .toSorted()
    .map((key) => `${key}=${selector[key]}`)
    .join(',')
}

/** Maximum number of Services that an allocation error names as the current users of an address. */
const MAX_NAMED_USERS = 3

/**
 * Reason why a Service cannot share an address: its key differs from that of the current users, or a port is in use.
 */
export type SharingConflict =
  | Readonly<{ type: 'key'; users: readonly string[]; existing: SharingParams }> // `users` lists the first `NAMED` users by key.
  | Readonly<{ type: 'port'; port: string; user: string }>

/**
 * Tracks the Services that share one IP address. All of them have the same sharing key and compatible backends, and no
 * two use the same port.
 */
export class ServicesSharingAddress {
  readonly #users = new Map<string, SharingParams>()
  readonly #portOwners = new Map<string, string>()

  get users(): number {
    return this.#users.size
  }

  /** Returns the keys of the Services that use the address. */
  keys(): Iterable<string> {
    return this.#users.keys()
  }

  /**
   * Returns why `service` may not share this address with its current users, or null if it may. A Service never
   * conflicts with itself or with the Service `leaving`.
   */
  findConflict(service: string, sharing: SharingParams, leaving = ''): SharingConflict | null {
    const ignored = [service, leaving]
    const existing = this.#findOtherUserParams(ignored)
    if (existing === undefined) return null
    if (sharing.key === '' || sharing.key !== existing.key)
      return { type: 'key', users: this.#listOtherUsers(ignored), existing }
    for (const port of sharing.ports) {
      const user = this.#portOwners.get(port)
      if (user !== undefined && !ignored.includes(user)) return { type: 'port', port, user }
    }
    return null
  }

  /**
   * Returns the first few other Services that use this address, sorted by key. In arrival order, the same allocation
   * error would have a different message after a restart.
   */
  #listOtherUsers(ignored: readonly string[]): string[] {
    const others: string[] = []
    for (const user of this.#users.keys()) {
      if (ignored.includes(user)) continue
      const rank = others.findIndex((other) => user < other)
      others.splice(rank < 0 ? others.length : rank, 0, user)
      if (others.length > MAX_NAMED_USERS) others.pop()
    }
    return others
  }

  /** Returns the sharing key and related parameters of any Service that uses this address and is not in `ignored`. */
  #findOtherUserParams(ignored: readonly string[]): SharingParams | undefined {
    for (const [user, sharing] of this.#users) if (!ignored.includes(user)) return sharing
    return undefined
  }

  add(service: string, sharing: SharingParams): void {
    this.#users.set(service, sharing)
    for (const port of sharing.ports) this.#portOwners.set(port, service)
  }

  remove(service: string): void {
    for (const port of this.#users.get(service)?.ports ?? []) this.#portOwners.delete(port)
    this.#users.delete(service)
  }
}

/**
 * Returns a Service field that was truncated because of its size but is needed to decide whether the Service may share
 * an address. Returns undefined if there is none.
 */
export function findTruncatedSharingField(service: Service): SizeLimitedField | undefined {
  if (!service.truncated) return undefined
  const selector = service.externalTrafficPolicy === 'Local' ? (['spec.selector'] as const) : []
  const compared = hasAnnotation(service, 'allow-shared-ip') ? (['spec.ports', ...selector] as const) : []
  return findTruncatedField(service, 'metadata.annotations', ...compared)
}
