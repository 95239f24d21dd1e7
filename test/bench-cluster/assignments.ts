// SPDX-License-Identifier: Apache-2.0
/** Watches Services and records when each one was assigned an address, as observed by a client of the API server. */
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { notObserved } from '../../lab/wait.ts'
import { reasonOf } from '../../src/lib/fault.ts'

const SERVICES = '/api/v1/namespaces/default/services'

export class Assignments {
  /** Maps a Service name to the `performance.now()` time at which its address was first observed. */
  readonly atMs = new Map<string, number>()
  readonly #leaving = new AbortController()
  readonly #waiting = new Map<string, (atMs: number) => void>()
  #failure: unknown

  /** Starts the watch. Services that already have an address are recorded with the current time. */
  async start(client: ApiClient): Promise<void> {
    const { items, metadata } = await client.list(SERVICES)
    for (const item of items) this.#look(item)
    this.#follow(client, metadata.resourceVersion).catch((error: unknown) => (this.#failure = error))
  }

  /** Resolves with the time at which the Service was assigned an address. Throws NotObserved after `deadlineMs`. */
  async of(name: string, deadlineMs: number): Promise<number> {
    const known = this.atMs.get(name)
    if (known !== undefined) return known
    const { promise, resolve, reject } = Promise.withResolvers<number>()
    const late = () => reject(notObserved(`${name} has no address after ${deadlineMs / 1000} s; ${this.#state()}`))
    const timer = setTimeout(late, deadlineMs)
    this.#waiting.set(name, resolve)
    try {
      return await promise
    } finally {
      clearTimeout(timer)
      this.#waiting.delete(name)
    }
  }

  stop(): void {
    this.#leaving.abort()
  }

  #state(): string {
    return this.#failure === undefined
      ? `${this.atMs.size} Services have an address`
      : `the watch ended: ${reasonOf(this.#failure)}`
  }

  async #follow(client: ApiClient, resourceVersion: string): Promise<void> {
    for await (const { type, object } of client.watch(SERVICES, resourceVersion, this.#leaving.signal)) {
      if (type === 'DELETED') this.atMs.delete(object.metadata.name)
      else this.#look(object)
    }
  }

  #look(object: Manifest): void {
    const { name } = object.metadata
    if (this.atMs.has(name) || fieldAt(object, 'status', 'loadBalancer', 'ingress', 0, 'ip') === undefined) return
    const now = performance.now()
    this.atMs.set(name, now)
    this.#waiting.get(name)?.(now)
  }
}
