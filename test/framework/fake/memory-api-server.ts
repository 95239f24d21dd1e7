// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { OperationalError } from '../../../src/lib/errors.ts'
import {
  buildObjectKey,
  type EventWrite,
  getObjectKey,
  isAddressRetentionRecord,
  type KubeObject,
  type ObjectSource,
  type ObjectWatchEvent,
  type ObjectWatchListener,
  type StatusAndEventSink,
  type StatusWrite,
  type StatusWriteOutcome,
} from '../../../src/lib/kube-object.ts'
import { validateAgainstCrdSchema } from '../../../src/manifests/validate-against-crd.ts'

/** In-memory API server. The contract tests run it against the same suite as the real object sources. */
export class MemoryApiServer {
  readonly objects = new Map<string, KubeObject>()
  readonly statusWrites: StatusWrite[] = []
  readonly eventWrites: EventWrite[] = []
  /** Status writes that were rejected because of a resourceVersion conflict. */
  readonly outdatedWrites: StatusWrite[] = []
  /** Number of upcoming writes that fail. */
  writesToFail = 0
  /** Writes block until this promise resolves. */
  writeBarrier: Promise<void> = Promise.resolve()
  /** Status writes for which this returns true fail, and the writer retries them. */
  shouldFailWrite: (write: StatusWrite) => boolean = () => false
  readonly #listeners = new Set<ObjectWatchListener>()
  /** Next resourceVersion, or null if objects are unversioned, as in manifest files. */
  #version: number | null

  constructor({ versioned = false } = {}) {
    this.#version = versioned ? 1 : null
  }

  /** Returns a client that watches the objects and writes their status and events. */
  createClient(): ObjectSource & StatusAndEventSink {
    let listening: ObjectWatchListener | null = null
    return {
      start: async (listener) => {
        listening = listener
        this.#listeners.add(listener)
        listener.onEvents([...this.objects.values()].map((object) => ({ type: 'applied', object })))
      },
      stop: async () => {
        if (listening) this.#listeners.delete(listening)
      },
      refresh: async () => {},
      locate: (problem) => problem,
      writeStatus: (write) => this.#writeStatus(write),
      writeEvent: (event) => this.#writeEvent(event),
    }
  }

  /**
   * Applies objects like `kubectl apply`: replaces user-owned fields and keeps the status and the controller's pool
   * annotation. Fails the test if an object violates the schema.
   */
  apply(...objects: readonly KubeObject[]): void {
    const events = objects.flatMap((object): ObjectWatchEvent[] => {
      const checked = validateAgainstCrdSchema(object)
      assert(checked.ok, checked.ok ? '' : checked.problems[0]?.message)

      const existing = this.objects.get(getObjectKey(checked.object))
      const merged = existing ? mergeWithExisting(checked.object, existing) : checked.object
      if (isDeepStrictEqual(merged, existing)) return []
      return [{ type: 'applied', object: this.#store(merged) }]
    })
    this.#notify(events)
  }

  /** Stores an object without validation, as if it predated the schema. */
  put(object: KubeObject): void {
    this.#notify([{ type: 'applied', object: this.#store(object) }])
  }

  delete(kind: string, namespace: string, name: string): void {
    const object = this.objects.get(buildObjectKey(kind, namespace, name))
    if (!object) return

    this.objects.delete(getObjectKey(object))
    this.#notify([{ type: 'deleted', object }])
  }

  async #writeStatus(write: StatusWrite): Promise<StatusWriteOutcome> {
    await this.#admitWrite()
    if (this.shouldFailWrite(write)) {
      throw new OperationalError({ code: 'unavailable' }, 'the API server rejected this write')
    }

    const { kind, namespace, name } = write.object
    const existing =
      this.objects.get(buildObjectKey(kind, namespace, name)) ??
      (this.#version === null ? undefined : buildImplicitObject(write))
    const hasConflict =
      write.resourceVersion !== undefined && existing && existing.metadata.resourceVersion !== write.resourceVersion
    if (hasConflict) {
      this.outdatedWrites.push(write)
      return { type: 'outdated' }
    }

    this.statusWrites.push(write)
    if (!existing) return { type: 'gone' }
    if (isAddressRetentionRecord(write.object) && Object.keys(write.status).length === 0) {
      this.delete(kind, namespace, name)
      return { type: 'written' }
    }

    const annotations: Record<string, string> = { ...existing.metadata.annotations }
    for (const [key, value] of Object.entries(write.annotations)) {
      if (value === null) delete annotations[key]
      else annotations[key] = value
    }

    const object = this.#store({ ...existing, metadata: { ...existing.metadata, annotations }, status: write.status })
    this.#notify([{ type: 'applied', object }])
    const { resourceVersion } = object.metadata
    return { type: 'written', ...(resourceVersion === undefined ? {} : { resourceVersion }) }
  }

  #store(object: KubeObject): KubeObject {
    let { metadata } = object
    if (this.#version !== null) {
      metadata = { ...metadata, resourceVersion: String(this.#version) }
      this.#version++
    }

    const stored = { ...object, metadata }
    this.objects.set(getObjectKey(stored), stored)
    return stored
  }

  async #writeEvent(event: EventWrite): Promise<void> {
    await this.#admitWrite()
    this.eventWrites.push(event)
  }

  async #admitWrite(): Promise<void> {
    await this.writeBarrier
    if (this.writesToFail === 0) return

    this.writesToFail--
    throw new OperationalError({ code: 'unavailable' }, 'the API server is unavailable')
  }

  #notify(events: readonly ObjectWatchEvent[]): void {
    if (events.length === 0) return
    for (const listener of this.#listeners) listener.onEvents(events)
  }
}

/**
 * Returns the object that a status write creates if it is missing (a ConfigurationState or retention record), or
 * undefined for other kinds.
 */
function buildImplicitObject({ object: { kind, namespace, name } }: StatusWrite): KubeObject | undefined {
  if (kind !== 'ConfigurationState' && !isAddressRetentionRecord({ kind, name })) return undefined
  return {
    apiVersion: kind === 'ConfigurationState' ? 'metallb.io/v1beta1' : 'ipam.metallb.io/v1alpha1',
    kind,
    metadata: { name, namespace, labels: {}, annotations: {} },
  }
}

function mergeWithExisting(object: KubeObject, existing: KubeObject): KubeObject {
  const managed = Object.entries(existing.metadata.annotations).filter(([key]) =>
    key.endsWith('/ip-allocated-from-pool'),
  )
  const annotations = { ...object.metadata.annotations, ...Object.fromEntries(managed) }

  const status = object['status'] ?? existing['status']
  const { resourceVersion } = existing.metadata
  const metadata = { ...object.metadata, annotations, ...(resourceVersion === undefined ? {} : { resourceVersion }) }
  return { ...object, metadata, ...(status === undefined ? {} : { status }) }
}
