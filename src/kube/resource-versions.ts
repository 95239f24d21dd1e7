// SPDX-License-Identifier: Apache-2.0
import type { AnyObject } from '../lib/kube-json.ts'
import { compareResourceVersions } from '../lib/kube-object.ts'

/**
 * Tracks the latest resourceVersion of each watched object, as seen in a watch event or in the response to a local
 * write. The informers drop an event with an older version, because that event would overwrite newer state. The event
 * for the newer version is about to arrive.
 */
export class ResourceVersionTracker {
  readonly #newest = new Map<string, string>()

  /**
   * Records an object's resourceVersion; `key` is its kind/namespace/name key. Returns false if a newer version is
   * already known.
   */
  observe(key: string, resourceVersion: string): boolean {
    const newest = this.#newest.get(key)
    if (newest !== undefined && compareResourceVersions(resourceVersion, newest) < 0) return false

    this.#newest.set(key, resourceVersion)
    return true
  }

  /** Records the resourceVersion created by a local write. Objects that are deleted or not watched are ignored. */
  recordWrite(key: string, resourceVersion: string): void {
    if (this.#newest.has(key)) this.observe(key, resourceVersion)
  }

  /** Removes an object that was deleted or is no longer watched. */
  forget(key: string): void {
    this.#newest.delete(key)
  }

  /** Number of tracked objects. */
  get size(): number {
    return this.#newest.size
  }
}

/** Returns the resourceVersion of an object or list that the API server has sent, or '' if it has none. */
export function getResourceVersion(response: unknown): string {
  const version = ((response ?? {}) as AnyObject).metadata?.resourceVersion
  return typeof version === 'string' ? version : ''
}
