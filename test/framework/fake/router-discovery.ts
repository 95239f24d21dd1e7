// SPDX-License-Identifier: Apache-2.0
/** In-memory IPv6 router discovery. Tests set which routers are present on each link. */
import type { RouterDiscovery } from '../../../src/net/router-discovery.ts'

export class SimRouterDiscovery implements RouterDiscovery {
  /** Interfaces that are being watched. */
  watched: readonly string[] = []
  readonly #routersByLink = new Map<string, readonly string[]>()
  readonly #listeners: (() => void)[] = []

  watch(links: readonly string[]): void {
    this.watched = links
  }

  listRouters(link: string): readonly string[] {
    return this.watched.includes(link) ? (this.#routersByLink.get(link) ?? []) : []
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  close(): void {
    this.watched = []
    this.#listeners.length = 0
  }

  /** Sets the addresses of the routers that send advertisements on a link. */
  setRouters(link: string, ...addresses: readonly string[]): void {
    this.#routersByLink.set(link, addresses)
    for (const listener of this.#listeners) listener()
  }
}
