// SPDX-License-Identifier: Apache-2.0
import { compareVersions, type KubeObject, keyOfObject, type ObjectEvent } from '../lib/object.ts'
import type { Trimmer } from './trim.ts'
import type { Versions } from './versions.ts'

/** What a follower knows of the objects of its resource, so that it reports only changes. */
export interface Knowledge {
  /** Returns the parts of an object that are kept; null if the value is not an object. */
  trim(object: unknown): KubeObject | null
  /** Takes a complete list, and yields the differences. It also yields null, so that the caller can pause. */
  replace(objects: readonly KubeObject[]): Iterable<ObjectEvent | null>
  /** Takes a new version of an object; null: nothing to report. */
  apply(object: KubeObject): ObjectEvent | null
  /** Takes an object that was deleted or no longer matches; null: nothing to report. */
  delete(object: KubeObject): ObjectEvent | null
  /** The server was restored from a backup of etcd, so its versions start again below the known ones. */
  rewind(): void
}

/**
 * Records the reported version of each object. So it reduces a list to the differences, and drops repeated events of a
 * watch. The listener keeps the objects themselves.
 */
export class ObjectCache implements Knowledge {
  /** By the key of the object. */
  readonly #told = new Map<string, string>()
  readonly #versions: Versions
  readonly #trimmer: Trimmer
  readonly #most: number

  /** It knows `most` objects at most, and ignores others. */
  constructor(versions: Versions, trimmer: Trimmer, most = Number.POSITIVE_INFINITY) {
    this.#versions = versions
    this.#trimmer = trimmer
    this.#most = most
  }

  /** Whether the object with this key was reported, and not its end. */
  has(key: string): boolean {
    return this.#told.has(key)
  }

  trim(object: unknown): KubeObject | null {
    return this.#trimmer.trim(object)
  }

  /**
   * Takes a complete list, and yields deleted objects, then new and changed ones. It also yields null between steps, so
   * that the caller can pause: there may be very many.
   */
  *replace(objects: readonly KubeObject[]): Generator<ObjectEvent | null> {
    const present = new Set<string>()
    for (const object of objects) {
      present.add(keyOfObject(object))
      yield null
    }
    for (const key of this.#told.keys()) yield present.has(key) ? null : this.#lose(key)
    for (const object of objects) yield this.#applyListed(object)
  }

  rewind(): void {
    for (const key of this.#told.keys()) this.#rewind(key)
  }

  /** Takes a new version of an object; null: the same or a newer one is known, or too many are. */
  apply(object: KubeObject): ObjectEvent | null {
    const key = keyOfObject(object)
    const version = object.metadata.resourceVersion ?? ''
    const told = this.#told.get(key)
    if (told === undefined ? this.#told.size >= this.#most : compareVersions(version, told) <= 0) return null
    if (!this.#versions.saw(key, version)) return null
    this.#told.set(key, version)
    return { type: 'applied', object }
  }

  /** Takes an object that was deleted or no longer matches; null: it was never reported. */
  delete(object: KubeObject): ObjectEvent | null {
    const key = keyOfObject(object)
    if (!this.#told.has(key)) return null
    this.#forget(key)
    return { type: 'deleted', object }
  }

  /** A list is at least as new as anything reported before it, unless the server was restored in between. */
  #applyListed(object: KubeObject): ObjectEvent | null {
    const key = keyOfObject(object)
    if (compareVersions(object.metadata.resourceVersion ?? '', this.#told.get(key) ?? '') < 0) this.#rewind(key)
    return this.apply(object)
  }

  #rewind(key: string): void {
    this.#told.set(key, '')
    this.#versions.forget(key)
  }

  /** Keys have the form kind/namespace/name, and names contain no slash. */
  #lose(key: string): ObjectEvent {
    const [, namespace = '', name = ''] = key.split('/')
    this.#forget(key)
    return { type: 'deleted', object: this.#trimmer.ghost(namespace, name) }
  }

  #forget(key: string): void {
    this.#told.delete(key)
    this.#versions.forget(key)
  }
}
