// SPDX-License-Identifier: Apache-2.0
/**
 * Services may share an address if their sharing keys (annotation allow-shared-ip) are equal and not empty, they send
 * traffic to the same backends or spread it over the whole cluster, and no port is used twice.
 */

import { findTruncated, type LimitedField } from '../lib/object-limits.ts'
import { annotation, hasAnnotation } from '../model/annotations.ts'
import type { Service } from '../model/service.ts'

export type Terms = Readonly<{
  /** Plays no part in sharing. It decides which retained address the Service gets from a full pool. */
  namespace: string
  /** '': the Service shares with no other. */
  sharingKey: string
  /**
   * The canonical selector for externalTrafficPolicy Local: a node passes traffic only to its own Pods, so all sharers
   * must select the same ones. '' for Cluster, where any node can serve.
   */
  backendKey: string
  /** Both of the above in one string; '': the Service shares with no other. */
  key: string
  /** As in `TCP/80`, without duplicates. */
  ports: readonly string[]
}>

/** The terms on which a Service shares its addresses. If they are not known in full, it shares with nobody. */
export function termsOf(service: Service): Terms {
  if (findUnknownSharingField(service))
    return { namespace: service.namespace, sharingKey: '', backendKey: '', key: '', ports: [] }
  const sharingKey = annotation(service, 'allow-shared-ip') ?? ''
  const backendKey = service.externalTrafficPolicy === 'Local' ? canonical(service.podSelector) : ''
  return {
    namespace: service.namespace,
    sharingKey,
    backendKey,
    key: sharingKey === '' ? '' : JSON.stringify([sharingKey, backendKey]),
    ports: [...new Set(service.ports.map(({ protocol, port }) => `${protocol}/${port}`))],
  }
}

function canonical(selector: Readonly<Record<string, string>>): string {
  return Object.keys(selector)
    .toSorted()
    .map((key) => `${key}=${selector[key]}`)
    .join(',')
}

/** How many users of an address a refusal names. */
const NAMED = 3

export type SharingConflict =
  | Readonly<{ type: 'key'; users: readonly string[]; theirs: Terms }> // users: the first NAMED of them by key
  | Readonly<{ type: 'port'; port: string; user: string }>

/** The users of one address. All of them have the same key, and no two use the same port. */
export class Usage {
  readonly #users = new Map<string, Terms>()
  readonly #portOwners = new Map<string, string>()

  get users(): number {
    return this.#users.size
  }

  /** The keys of the users. */
  keys(): Iterable<string> {
    return this.#users.keys()
  }

  /**
   * Why `service` may not use this address together with the others; null: it may. It never conflicts with itself, or with
   * the Service `leaving`.
   */
  conflict(service: string, terms: Terms, leaving = ''): SharingConflict | null {
    const ignored = [service, leaving]
    const theirs = this.#termsOfOthers(ignored)
    if (theirs === undefined) return null
    if (terms.key === '' || terms.key !== theirs.key) return { type: 'key', users: this.#others(ignored), theirs }
    for (const port of terms.ports) {
      const user = this.#portOwners.get(port)
      if (user !== undefined && !ignored.includes(user)) return { type: 'port', port, user }
    }
    return null
  }

  /** Sorted by key: in the order of arrival, the same refusal would have another message after a restart. */
  #others(ignored: readonly string[]): string[] {
    const others: string[] = []
    for (const user of this.#users.keys()) {
      if (ignored.includes(user)) continue
      const rank = others.findIndex((other) => user < other)
      others.splice(rank < 0 ? others.length : rank, 0, user)
      if (others.length > NAMED) others.pop()
    }
    return others
  }

  /** The terms of any other user. */
  #termsOfOthers(ignored: readonly string[]): Terms | undefined {
    for (const [user, terms] of this.#users) if (!ignored.includes(user)) return terms
    return undefined
  }

  add(service: string, terms: Terms): void {
    this.#users.set(service, terms)
    for (const port of terms.ports) this.#portOwners.set(port, service)
  }

  remove(service: string): void {
    for (const port of this.#users.get(service)?.ports ?? []) this.#portOwners.delete(port)
    this.#users.delete(service)
  }
}

/** Returns a truncated field that is needed to decide whether the Service may share an address, or undefined. */
export function findUnknownSharingField(service: Service): LimitedField | undefined {
  if (!service.truncated) return undefined
  const selector = service.externalTrafficPolicy === 'Local' ? (['spec.selector'] as const) : []
  const compared = hasAnnotation(service, 'allow-shared-ip') ? (['spec.ports', ...selector] as const) : []
  return findTruncated(service, 'metadata.annotations', ...compared)
}
