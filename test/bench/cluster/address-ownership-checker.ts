// SPDX-License-Identifier: Apache-2.0
/**
 * Continuously tracks which Service holds which address, and records a violation for every duplicate or lost address.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { runInBackground } from '../../../src/lib/background-task.ts'
import type { ApiClient, Manifest, WatchEvent } from '../../framework/apiserver/api-client.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'

const SERVICES = '/api/v1/namespaces/default/services'
const RETRY_DELAY_MS = 500

export class AddressOwnershipChecker {
  /** Descriptions of the violations, at most one per Service update. */
  readonly violations: string[] = []
  readonly #addresses = new Map<string, string>()
  readonly #owners = new Map<string, string>()
  readonly #abortController = new AbortController()

  /** Number of Services that hold an address. */
  get count(): number {
    return this.#addresses.size
  }

  /** Starts watching Services. The watch resumes after an API server restart. */
  start(client: ApiClient): void {
    runInBackground('watching address ownership', this.#listAndWatch(client))
  }

  stop(): void {
    this.#abortController.abort()
  }

  /** Applies the result of a list request. Services that are missing from it are treated as deleted. */
  replace(items: readonly Manifest[]): void {
    const present = new Set(items.map(({ metadata }) => metadata.name))
    for (const name of this.#addresses.keys()) if (!present.has(name)) this.#release(name)
    for (const item of items) this.#observe(item)
  }

  /** Applies one watch event. */
  onEvent({ type, object }: WatchEvent): void {
    if (type === 'DELETED') this.#release(object.metadata.name)
    else if (type === 'ADDED' || type === 'MODIFIED') this.#observe(object)
  }

  #observe(object: Manifest): void {
    const { name } = object.metadata
    const ip = getNestedField(object, 'status', 'loadBalancer', 'ingress', 0, 'ip')
    const before = this.#addresses.get(name)
    if (ip === before) return
    if (before !== undefined) {
      this.violations.push(`${name} lost ${before}${typeof ip === 'string' ? ` and got ${ip}` : ''}`)
      this.#release(name)
    }
    if (typeof ip !== 'string') return
    const other = this.#owners.get(ip)
    if (other !== undefined) this.violations.push(`${ip} went to ${name} while ${other} held it`)
    this.#addresses.set(name, ip)
    this.#owners.set(ip, name)
  }

  #release(name: string): void {
    const ip = this.#addresses.get(name)
    this.#addresses.delete(name)
    if (ip !== undefined && this.#owners.get(ip) === name) this.#owners.delete(ip)
  }

  async #listAndWatch(client: ApiClient): Promise<void> {
    while (!this.#abortController.signal.aborted) {
      try {
        const { items, metadata } = await client.list(SERVICES)
        this.replace(items)
        const events = client.watch(SERVICES, metadata.resourceVersion, this.#abortController.signal)
        for await (const event of events) this.onEvent(event)
      } catch {
        await sleep(RETRY_DELAY_MS) // An API server outage is part of the scenario.
      }
    }
  }
}
