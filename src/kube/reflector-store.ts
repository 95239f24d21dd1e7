// SPDX-License-Identifier: Apache-2.0
import { compareResourceVersions, getObjectKey, type KubeObject, type ObjectWatchEvent } from '../lib/kube-object.ts'
import type { ResourceVersionTracker } from './resource-versions.ts'
import type { ObjectTrimmer } from './trim-cached-objects.ts'

/** Store in which a reflector tracks the objects of its resource, so that it emits only changes. */
export interface ObjectStore {
  /** Returns the fields of a raw API object that are cached, or null if the value is not a Kubernetes object. */
  trim(object: unknown): KubeObject | null
  /**
   * Replaces the content with a complete list and yields the resulting events. Also yields null between steps so that
   * the caller can yield to the event loop.
   */
  replace(objects: readonly KubeObject[]): Iterable<ObjectWatchEvent | null>
  /** Records an added or updated object. Returns the event to emit, or null if there is none. */
  apply(object: KubeObject): ObjectWatchEvent | null
  /**
   * Removes an object that was deleted or no longer matches the selector. Returns the event to emit, or null if there
   * is none.
   */
  delete(object: KubeObject): ObjectWatchEvent | null
  /**
   * Resets the recorded resourceVersions after an etcd restore. The server's resourceVersions then continue from a
   * value below the recorded ones.
   */
  resetVersions(): void
}

/**
 * Tracks the last delivered resourceVersion of each object, in order to reduce a relist to its changes and to drop
 * duplicate watch events. The objects themselves are cached by the listener.
 */
export class ObjectVersionStore implements ObjectStore {
  /** Maps an object key to its last delivered resourceVersion. */
  readonly #deliveredVersions = new Map<string, string>()
  readonly #versions: ResourceVersionTracker
  readonly #trimmer: ObjectTrimmer
  readonly #maxObjects: number

  /** Creates a store that tracks at most `maxObjects` objects and ignores any further ones. */
  constructor(versions: ResourceVersionTracker, trimmer: ObjectTrimmer, maxObjects = Number.POSITIVE_INFINITY) {
    this.#versions = versions
    this.#trimmer = trimmer
    this.#maxObjects = maxObjects
  }

  /** Reports whether the object with this key has been delivered and not deleted since. */
  has(key: string): boolean {
    return this.#deliveredVersions.has(key)
  }

  trim(object: unknown): KubeObject | null {
    return this.#trimmer.trim(object)
  }

  /**
   * Replaces the content with a complete list. Yields deletions first, then additions and updates. Also yields null
   * between steps so that the caller can yield to the event loop during a large list.
   */
  *replace(objects: readonly KubeObject[]): Generator<ObjectWatchEvent | null> {
    const present = new Set<string>()
    for (const object of objects) {
      present.add(getObjectKey(object))
      yield null
    }

    for (const key of this.#deliveredVersions.keys()) yield present.has(key) ? null : this.#evict(key)
    for (const object of objects) yield this.#applyListed(object)
  }

  resetVersions(): void {
    for (const key of this.#deliveredVersions.keys()) this.#resetVersion(key)
  }

  /**
   * Records an added or updated object. Returns null if this or a newer version is already known, or if the store is
   * full.
   */
  apply(object: KubeObject): ObjectWatchEvent | null {
    const key = getObjectKey(object)
    const version = object.metadata.resourceVersion ?? ''
    const delivered = this.#deliveredVersions.get(key)

    const isNew = delivered === undefined
    if (isNew && this.#deliveredVersions.size >= this.#maxObjects) return null
    if (!isNew && compareResourceVersions(version, delivered) <= 0) return null

    // The tracker also knows the versions that this process has written, whose watch events may still be on their way.
    const isLatest = this.#versions.observe(key, version)
    if (!isLatest) return null

    this.#deliveredVersions.set(key, version)
    return { type: 'applied', object }
  }

  /** Removes an object that was deleted or no longer matches the selector. Returns null if it was never delivered. */
  delete(object: KubeObject): ObjectWatchEvent | null {
    const key = getObjectKey(object)
    if (!this.#deliveredVersions.has(key)) return null
    this.#forget(key)
    return { type: 'deleted', object }
  }

  /**
   * Records an object from a list. A list is at least as new as all earlier events, so an older resourceVersion means
   * that etcd was restored.
   */
  #applyListed(object: KubeObject): ObjectWatchEvent | null {
    const key = getObjectKey(object)
    const version = object.metadata.resourceVersion ?? ''
    const delivered = this.#deliveredVersions.get(key) ?? ''
    if (compareResourceVersions(version, delivered) < 0) this.#resetVersion(key)

    return this.apply(object)
  }

  #resetVersion(key: string): void {
    this.#deliveredVersions.set(key, '')
    this.#versions.forget(key)
  }

  /**
   * Removes an object that is missing from a list and returns its deletion event. Keys have the form
   * kind/namespace/name, and names contain no slash.
   */
  #evict(key: string): ObjectWatchEvent {
    const [, namespace = '', name = ''] = key.split('/')
    this.#forget(key)
    return { type: 'deleted', object: this.#trimmer.createTombstone(namespace, name) }
  }

  #forget(key: string): void {
    this.#deliveredVersions.delete(key)
    this.#versions.forget(key)
  }
}
