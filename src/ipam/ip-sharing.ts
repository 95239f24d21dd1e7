// SPDX-License-Identifier: Apache-2.0
/**
 * Implements MetalLB's IP address sharing. Services may share an address if their sharing keys (annotation
 * allow-shared-ip) are equal and not empty, they either select the same backends or both use externalTrafficPolicy
 * Cluster, and no port is used twice. Two Services with the annotation allow-different-backends need not have the same
 * backends. With --compatibility, a key from Cilium's annotation is valid only in the namespaces that Cilium's
 * annotations allow, and kube-vip's rule lets Services of one namespace share without a key.
 */

import { findTruncatedField, type SizeLimitedField } from '../lib/cached-field-size-limits.ts'
import { findCiliumSharing, sharesImplicitly } from '../model/service/compatibility.ts'
import type { Service } from '../model/service/service.ts'
import { allowsDifferentBackends, getAnnotation, hasAnnotation } from '../model/service/service-annotations.ts'

/** Properties of a Service that decide whether it may share an address with another Service. */
export type SharingParams = Readonly<{
  /**
   * Namespace of the Service. It limits the sharing rules of Cilium and kube-vip, and decides which retained address an
   * exhausted pool reassigns to the Service.
   */
  namespace: string
  /** Value of the allow-shared-ip annotation or of Cilium's sharing key, or '' if the Service has neither. */
  sharingKey: string
  /**
   * Canonical Pod selector for externalTrafficPolicy Local, where a node forwards only to local Pods and all sharers
   * must therefore select the same Pods. It is '' for Cluster, where any node can serve the traffic.
   */
  backendKey: string
  /**
   * The Service's sharing key and backend key (its Pod selector) combined into one string, or '' if the Service has
   * no sharing key.
   */
  key: string
  /** Ports of the Service in the form `TCP/80`, without duplicates. */
  ports: readonly string[]
  /** Present if the sharing key is Cilium's: the other namespaces with which the Service shares, or `*` for all. */
  otherNamespaces?: readonly string[]
  /** Present if the Service also shares without a key, with the Services of its namespace that do the same. */
  isImplicit?: true
  /** Present if the Service also shares with Services that have another `backendKey`, provided that they do the same. */
  allowsDifferentBackends?: true
}>

/**
 * Returns the sharing parameters of a Service. If a relevant field is truncated, the Service shares with no other
 * Service.
 */
export function getSharingParams(service: Service): SharingParams {
  if (findTruncatedSharingField(service)) {
    return { namespace: service.namespace, sharingKey: '', backendKey: '', key: '', ports: [] }
  }

  const cilium = findCiliumSharing(service)
  const sharingKey = cilium?.value ?? getAnnotation(service, 'allow-shared-ip') ?? ''
  const backendKey = service.externalTrafficPolicy === 'Local' ? formatSelector(service.podSelector) : ''

  // The check above covers the ports and the selector only if there is a sharing key. Implicit sharing needs no key.
  const isImplicit = sharesImplicitly(service) && !findTruncatedField(service, 'spec.ports', 'spec.selector')

  return {
    namespace: service.namespace,
    sharingKey,
    backendKey,
    key: sharingKey === '' ? '' : JSON.stringify([sharingKey, backendKey]),
    ports: [...new Set(service.ports.map(({ protocol, port }) => `${protocol}/${port}`))],
    ...(cilium && { otherNamespaces: cilium.namespaces }),
    ...(isImplicit && { isImplicit: true }),
    ...(allowsDifferentBackends(service) && { allowsDifferentBackends: true }),
  }
}

/** Returns whether the Service may share an address with any other Service. */
export function isSharing({ key, isImplicit }: SharingParams): boolean {
  return key !== '' || isImplicit === true
}

/** The sharing parameters that `findSharingMismatch` compares. */
export type SharingConsent = Omit<SharingParams, 'key' | 'ports'>

/** Returns what keeps two Services from sharing an address, apart from their ports, or null if nothing does. */
export function findSharingMismatch(
  a: SharingConsent,
  b: SharingConsent,
): 'noKey' | 'key' | 'namespace' | 'backends' | null {
  const sharesWithoutKey = a.isImplicit && b.isImplicit && a.namespace === b.namespace
  if (!sharesWithoutKey) {
    if (a.sharingKey === '' || b.sharingKey === '') return 'noKey'
    if (a.sharingKey !== b.sharingKey) return 'key'
    if (!allowsNamespace(a, b.namespace) || !allowsNamespace(b, a.namespace)) return 'namespace'
  }

  if (a.allowsDifferentBackends && b.allowsDifferentBackends) return null
  return a.backendKey === b.backendKey ? null : 'backends'
}

function allowsNamespace({ namespace, otherNamespaces }: SharingConsent, other: string): boolean {
  if (!otherNamespaces || other === namespace) return true
  return otherNamespaces[0] === '*' || otherNamespaces.includes(other)
}

/** Returns whether the Service's consent to share depends on more than the other Service's key and backends. */
function hasCustomConsent(sharing: SharingParams): boolean {
  if (sharing.isImplicit || sharing.allowsDifferentBackends) return true
  return sharing.otherNamespaces !== undefined && sharing.otherNamespaces[0] !== '*'
}

/** Serializes a Service's consent, which is its sharing parameters other than the ports, for use as a map key. */
function formatConsent(sharing: SharingParams): string {
  return JSON.stringify({ ...sharing, ports: [] })
}

function formatSelector(selector: Readonly<Record<string, string>>): string {
  return Object.keys(selector)
    .toSorted()
    .map((key) => `${key}=${selector[key]}`)
    .join(',')
}

/** Maximum number of users of an address that an allocation error names. */
const MAX_NAMED_USERS = 3

/**
 * Reason why a Service cannot share an address: `findSharingMismatch` rejects a current user, or a port is in use.
 */
export type SharingConflict =
  /** `users` lists the first `MAX_NAMED_USERS` users, sorted by key. */
  | Readonly<{ type: 'key'; users: readonly string[]; existing: SharingParams }>
  | Readonly<{ type: 'port'; port: string; user: string }>

/**
 * Tracks the Services that share one IP address. `findSharingMismatch` accepts each pair of these Services, and no two
 * use the same port.
 */
export class ServicesSharingAddress {
  readonly #users = new Map<string, SharingParams>()
  readonly #portOwners = new Map<string, string>()
  /** Number of users for which `hasCustomConsent` is true. */
  #customUsers = 0
  /** The users, grouped by `formatConsent`. It is built on first use, because few addresses have custom consents. */
  #usersByConsent: Map<string, Map<string, SharingParams>> | undefined

  get users(): number {
    return this.#users.size
  }

  /** Returns the keys of the Services that use the address. */
  keys(): Iterable<string> {
    return this.#users.keys()
  }

  /**
   * Returns why `service` must not share this address with its current users, or null if it may. A Service never
   * conflicts with itself or with the Service `leaving`.
   */
  findConflict(service: string, sharing: SharingParams, leaving = ''): SharingConflict | null {
    const ignored = [service, leaving]
    const existing = this.#findMismatchedUser(sharing, ignored)
    if (existing) return { type: 'key', users: this.#listOtherUsers(ignored), existing }

    for (const port of sharing.ports) {
      const user = this.#portOwners.get(port)
      if (user !== undefined && !ignored.includes(user)) return { type: 'port', port, user }
    }

    return null
  }

  /**
   * Returns the first few other users, sorted by key. Sorting keeps error messages stable, because the users may be
   * added in another order after a restart.
   */
  #listOtherUsers(ignored: readonly string[]): string[] {
    // An address may have thousands of users. Instead of sorting them all, keep a short sorted list of the lowest keys.
    const lowest: string[] = []
    for (const user of this.#users.keys()) {
      if (ignored.includes(user)) continue

      const firstGreater = lowest.findIndex((other) => user < other)
      const insertAt = firstGreater === -1 ? lowest.length : firstGreater
      lowest.splice(insertAt, 0, user)
      if (lowest.length > MAX_NAMED_USERS) lowest.pop()
    }
    return lowest
  }

  /** Returns the sharing parameters of a user that is not in `ignored` and cannot share with the Service. */
  #findMismatchedUser(sharing: SharingParams, ignored: readonly string[]): SharingParams | undefined {
    for (const group of this.#listGroups(sharing)) {
      // One member stands for its whole group.
      const [, existing] = group.entries().find(([user]) => !ignored.includes(user)) ?? []
      if (existing && findSharingMismatch(sharing, existing) !== null) return existing
    }
    return undefined
  }

  /**
   * Groups the users of the address by their consent, which is their sharing parameters other than the ports. A Service
   * can share with all members of a group or with none, so it is compared with only one member of each.
   */
  #listGroups(sharing: SharingParams): Iterable<ReadonlyMap<string, SharingParams>> {
    // Usually only the sharing key and the backends matter. All users agree on those, so they form one group.
    const areOnlyKeyAndBackendsCompared = this.#customUsers === 0 && !hasCustomConsent(sharing)
    if (this.#users.size < 2 || areOnlyKeyAndBackendsCompared) return [this.#users]

    if (!this.#usersByConsent) {
      this.#usersByConsent = new Map()
      for (const [user, existing] of this.#users) this.#addToGroup(user, existing)
    }
    return this.#usersByConsent.values()
  }

  #addToGroup(service: string, sharing: SharingParams): void {
    if (!this.#usersByConsent) return

    const consent = formatConsent(sharing)
    const group = this.#usersByConsent.get(consent) ?? new Map<string, SharingParams>()
    group.set(service, sharing)
    this.#usersByConsent.set(consent, group)
  }

  #removeFromGroup(service: string, sharing: SharingParams): void {
    if (!this.#usersByConsent) return

    const consent = formatConsent(sharing)
    const group = this.#usersByConsent.get(consent)
    group?.delete(service)
    if (group?.size === 0) this.#usersByConsent.delete(consent)
  }

  add(service: string, sharing: SharingParams): void {
    if (hasCustomConsent(sharing)) this.#customUsers++
    this.#users.set(service, sharing)
    this.#addToGroup(service, sharing)
    for (const port of sharing.ports) this.#portOwners.set(port, service)
  }

  remove(service: string): void {
    const sharing = this.#users.get(service)
    if (!sharing) return

    if (hasCustomConsent(sharing)) this.#customUsers--
    for (const port of sharing.ports) this.#portOwners.delete(port)
    this.#users.delete(service)
    this.#removeFromGroup(service, sharing)
  }
}

/**
 * Returns a Service field that was truncated because of its size but is needed to decide whether the Service may share
 * an address. Returns undefined if there is none.
 */
export function findTruncatedSharingField(service: Service): SizeLimitedField | undefined {
  if (!service.truncated) return undefined

  const fields: SizeLimitedField[] = ['metadata.annotations']
  const hasSharingKey = hasAnnotation(service, 'allow-shared-ip') || findCiliumSharing(service) !== null
  if (hasSharingKey) fields.push('spec.ports')
  if (hasSharingKey && service.externalTrafficPolicy === 'Local') fields.push('spec.selector')
  return findTruncatedField(service, ...fields)
}
