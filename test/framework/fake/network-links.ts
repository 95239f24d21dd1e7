// SPDX-License-Identifier: Apache-2.0
/** In-memory network interfaces, which tests can replace at any time. */
import { formatIp } from '../../../src/net/ip.ts'
import type { DefaultNextHop, KernelRoute, Link, LinkMonitor, RouteQuery } from '../../../src/net/links.ts'
import { findOnLinkInterface } from '../../../src/net/on-link.ts'
import { listLinksTowardPeer } from '../../../src/speaker/bgp/local-addresses.ts'

export class SimLinks implements LinkMonitor {
  /** Null stands for routes that cannot be read. As in the kernel, a change notifies no listener. */
  defaultRoutes: readonly DefaultNextHop[] | null = []
  #links: readonly Link[]
  readonly #listeners: (() => void)[] = []
  #closed = false

  constructor(links: readonly Link[]) {
    this.#links = links
  }

  list(): readonly Link[] {
    return this.#links
  }

  /** A lookup finds on-link routes only. */
  lookUpRoute({ to, from, device }: RouteQuery): KernelRoute | null {
    const found = findOnLinkInterface(to, listLinksTowardPeer({ vrf: device }, this.#links))
    return found && { link: found.link.name, isOnLink: true, source: formatIp(from ?? found.localIp) }
  }

  listDefaultRoutes(): readonly DefaultNextHop[] | null {
    return this.defaultRoutes
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  close(): void {
    this.#closed = true
  }

  /** Replaces the interfaces and notifies listeners, as after a netlink update. */
  replace(links: readonly Link[]): void {
    if (this.#closed) return
    this.#links = links
    for (const listener of this.#listeners) listener()
  }
}
