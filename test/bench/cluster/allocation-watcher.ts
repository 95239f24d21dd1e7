// SPDX-License-Identifier: Apache-2.0
/** Watches Services and records when each one was assigned an address, as observed by a client of the API server. */

import { getErrorMessage } from '../../../src/lib/errors.ts'
import type { ApiClient, Manifest } from '../../framework/apiserver/api-client.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import { createExpectationError } from '../../framework/netns/poll.ts'

const SERVICES = '/api/v1/namespaces/default/services'

export class AllocationWatcher {
  /** Maps a Service name to the `performance.now()` time at which its address was first observed. */
  readonly allocatedAtMs = new Map<string, number>()
  readonly #abortController = new AbortController()
  readonly #waiters = new Map<string, (atMs: number) => void>()
  #failure: unknown

  /** Starts the watch. Services that already have an address are recorded with the current time. */
  async start(client: ApiClient): Promise<void> {
    const { items, metadata } = await client.list(SERVICES)
    for (const item of items) this.#recordAllocation(item)
    this.#watch(client, metadata.resourceVersion).catch((error: unknown) => (this.#failure = error))
  }

  /** Resolves with the time at which the Service was assigned an address. Throws NotObserved after `deadlineMs`. */
  async waitForAddress(name: string, deadlineMs: number): Promise<number> {
    const known = this.allocatedAtMs.get(name)
    if (known !== undefined) return known
    const { promise, resolve, reject } = Promise.withResolvers<number>()
    const onTimeout = () =>
      reject(createExpectationError(`${name} has no address after ${deadlineMs / 1000} s; ${this.#describeState()}`))
    const timer = setTimeout(onTimeout, deadlineMs)
    this.#waiters.set(name, resolve)
    try {
      return await promise
    } finally {
      clearTimeout(timer)
      this.#waiters.delete(name)
    }
  }

  stop(): void {
    this.#abortController.abort()
  }

  #describeState(): string {
    return this.#failure === undefined
      ? `${this.allocatedAtMs.size} Services have an address`
      : `the watch ended: ${getErrorMessage(this.#failure)}`
  }

  async #watch(client: ApiClient, resourceVersion: string): Promise<void> {
    for await (const { type, object } of client.watch(SERVICES, resourceVersion, this.#abortController.signal)) {
      if (type === 'DELETED') this.allocatedAtMs.delete(object.metadata.name)
      else this.#recordAllocation(object)
    }
  }

  #recordAllocation(object: Manifest): void {
    const { name } = object.metadata
    if (
      this.allocatedAtMs.has(name) ||
      getNestedField(object, 'status', 'loadBalancer', 'ingress', 0, 'ip') === undefined
    ) {
      return
    }
    const now = performance.now()
    this.allocatedAtMs.set(name, now)
    this.#waiters.get(name)?.(now)
  }
}
