// SPDX-License-Identifier: Apache-2.0
/** Fake API server that stores the speakers' status objects and records the time of each write. */
import type { KubeApi, KubeRequest } from '../../../src/kube/api.ts'
import type { Clock } from '../../../src/lib/clock.ts'
import { getNestedField, getNestedString } from '../../../src/lib/unstructured.ts'

const EMPTY_LIST = Buffer.from('{"kind":"List","metadata":{"resourceVersion":"1"},"items":[]}')

export type StoredStatusObject = Readonly<{ kind: string; service: string; node: string; hasStatus: boolean }>

export class StatusWriteRecorder implements KubeApi {
  /** Stored objects, keyed by REST path. Events are only counted. */
  readonly objects = new Map<string, StoredStatusObject>()
  /** Simulated time of each write request. */
  readonly writeTimesMs: number[] = []
  events = 0
  readonly #clock: Clock
  #createdCount = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async request({ method, path, body }: KubeRequest): Promise<unknown> {
    if (method === 'GET') return { metadata: {}, items: [] }

    this.writeTimesMs.push(this.#clock.monotonicMs())
    if (path.endsWith('/events')) {
      this.events++
      return undefined
    }
    if (method === 'POST') return this.#create(path, body)

    const objectPath = path.replace(/\/status$/, '')
    const existing = this.objects.get(objectPath)
    if (method === 'DELETE') this.objects.delete(objectPath)
    else if (existing) this.objects.set(objectPath, { ...existing, hasStatus: true })
    else this.#create(path.replace(/\/[^/]+\/status$/, ''), body) // Server-side apply creates a missing object.
    return {}
  }

  /**
   * Returns an empty list, or a watch without events, because nothing exists initially and there are no other writers.
   */
  async *stream({ query, signal }: KubeRequest): AsyncGenerator<Buffer> {
    if (query?.['watch'] === undefined) yield EMPTY_LIST
    else await new Promise((resolve) => signal?.addEventListener('abort', resolve))
  }

  close(): void {}

  /** Returns the stored objects of a kind. */
  listByKind(kind: string): StoredStatusObject[] {
    return [...this.objects.values()].filter((stored) => stored.kind === kind)
  }

  /** Highest number of writes in any one-second bucket. */
  get maxWritesPerSecond(): number {
    const perSecond = Map.groupBy(this.writeTimesMs, (atMs) => Math.floor(atMs / 1000))
    return Math.max(0, ...perSecond.values().map(({ length }) => length))
  }

  /** Deletes a node's objects, as garbage collection does when its speaker Pod is deleted. */
  garbageCollect(node: string): void {
    for (const [path, stored] of this.objects) {
      if (stored.node === node) this.objects.delete(path)
    }
  }

  #create(path: string, body: unknown): object {
    let name = getNestedString(body, 'metadata', 'name')
    if (name === '') {
      this.#createdCount++
      name = `${getNestedString(body, 'metadata', 'generateName')}${this.#createdCount}`
    }

    const labels = getNestedField(body, 'metadata', 'labels')
    const namespace = getNestedString(labels, 'metallb.io/service-namespace')
    const service = getNestedString(labels, 'metallb.io/service-name')
    const node = getNestedString(labels, 'metallb.io/node') || getNestedString(labels, 'metallb.io/node-name')

    this.objects.set(`${path}/${name}`, {
      kind: getNestedString(body, 'kind'),
      service: `${namespace}/${service}`,
      node,
      hasStatus: false,
    })
    return { metadata: { name } }
  }
}
