// SPDX-License-Identifier: Apache-2.0
/** Fake API server that stores the speakers' status objects and records the time of each write. */
import type { KubeApi, KubeRequest } from '../../src/kube/api.ts'
import type { Clock } from '../../src/lib/clock.ts'
import { fieldAt, textAt } from '../../src/lib/unchecked.ts'

const EMPTY_LIST = Buffer.from('{"kind":"List","metadata":{"resourceVersion":"1"},"items":[]}')

export type Stored = Readonly<{ kind: string; service: string; node: string; hasStatus: boolean }>

export class StatusStore implements KubeApi {
  /** Stored objects, keyed by REST path. Events are only counted. */
  readonly objects = new Map<string, Stored>()
  /** Simulated time of each write request. */
  readonly writesMs: number[] = []
  events = 0
  readonly #clock: Clock
  #made = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async request({ method, path, body }: KubeRequest): Promise<unknown> {
    if (method === 'GET') return { metadata: {}, items: [] }
    this.writesMs.push(this.#clock.monotonicMs())
    if (path.endsWith('/events')) return void this.events++
    if (method === 'POST') return this.#create(path, body)
    const stored = path.replace(/\/status$/, '')
    const before = this.objects.get(stored)
    if (method === 'DELETE') this.objects.delete(stored)
    else if (before) this.objects.set(stored, { ...before, hasStatus: true })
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
  of(kind: string): Stored[] {
    return [...this.objects.values()].filter((stored) => stored.kind === kind)
  }

  /** Highest number of writes in any one-second bucket. */
  get mostInSecond(): number {
    const perSecond = Map.groupBy(this.writesMs, (atMs) => Math.floor(atMs / 1000))
    return Math.max(0, ...perSecond.values().map(({ length }) => length))
  }

  /** Deletes a node's objects, as garbage collection does when its speaker Pod is deleted. */
  collect(node: string): void {
    for (const [path, stored] of this.objects) if (stored.node === node) this.objects.delete(path)
  }

  #create(path: string, body: unknown): object {
    const name = textAt(body, 'metadata', 'name') || `${textAt(body, 'metadata', 'generateName')}${++this.#made}`
    const labels = fieldAt(body, 'metadata', 'labels')
    const [namespace, service] = [
      textAt(labels, 'metallb.io/service-namespace'),
      textAt(labels, 'metallb.io/service-name'),
    ]
    const node = textAt(labels, 'metallb.io/node') || textAt(labels, 'metallb.io/node-name')
    this.objects.set(`${path}/${name}`, {
      kind: textAt(body, 'kind'),
      service: `${namespace}/${service}`,
      node,
      hasStatus: false,
    })
    return { metadata: { name } }
  }
}
