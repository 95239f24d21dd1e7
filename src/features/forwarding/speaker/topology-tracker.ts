// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the interface addresses and rp_filter settings of all nodes, which determine the next hop of a forwarded
 * packet.
 */
import { isDeepStrictEqual } from 'node:util'
import { filterExcludedLinks, type InterfaceNamePattern } from '../../../l2/interface-filter.ts'
import type { Node } from '../../../model/node/node.ts'
import type { Link } from '../../../net/links.ts'
import { findOnLinkInterface } from '../../../net/on-link.ts'
import type { ForwardingMetadata } from '../../../plan/members/forwarding-metadata.ts'
import { buildLocalForwardingMetadata } from './forwarding-targets.ts'

export type ForwardingTopologyTrackerOptions = Readonly<{
  node: string
  excludeInterfaces: readonly InterfaceNamePattern[]
  /** Reads the settings of this node's kernel. */
  kernel: Readonly<{ isStrict(link: string): boolean; defaultLink(): string | null }>
  /** Called when `published`, `defaultLink` or a result of `isAsymmetric` or `isStrict` changes. */
  onChange(): void
}>

export class ForwardingTopologyTracker {
  /**
   * Forwarding metadata by node name. An entry is kept while the speaker is down, because its node still holds
   * connections.
   */
  readonly published = new Map<string, ForwardingMetadata>()
  /** The interface of the IPv4 default route. */
  defaultLink: string | null = null
  readonly #options: ForwardingTopologyTrackerOptions
  /**
   * Whether rp_filter is strict, by interface. Holds only the interfaces passed to `isStrict`, because Pods add
   * many others.
   */
  readonly #strictLinks = new Map<string, boolean>()

  constructor(options: ForwardingTopologyTrackerOptions) {
    this.#options = options
  }

  /** The forwarding metadata that this node publishes; undefined before the first `updateLocal`. */
  get local(): ForwardingMetadata | undefined {
    return this.published.get(this.#options.node)
  }

  /**
   * Returns whether replies to routed clients of `link` leave through another interface and the rp_filter of `link`
   * allows that.
   */
  isAsymmetric(link: string): boolean {
    if (this.defaultLink === null || this.defaultLink === link) return false
    return !this.isStrict(link)
  }

  /** Returns whether the rp_filter of `link` is strict. */
  isStrict(link: string): boolean {
    return this.#strictLinks.getOrInsertComputed(link, () => this.#options.kernel.isStrict(link))
  }

  /**
   * Rereads this node's forwarding settings and drops the entries of deleted Nodes. Calls `onChange` if the settings
   * have changed. `links` holds the links that have an address.
   */
  updateLocal(nodes: ReadonlyMap<string, Node>, links: readonly Link[]): void {
    const { node, excludeInterfaces, kernel, onChange } = this.#options
    for (const name of this.published.keys()) {
      if (name !== node && !nodes.has(name)) this.published.delete(name)
    }

    // Only the addresses of Layer 2 links are published. This call ignores rp_filter, which the next call reads.
    const internalIps = nodes.get(node)?.addresses ?? []
    const layer2Links = [...filterExcludedLinks(links, excludeInterfaces).values()]
    const { addresses } = buildLocalForwardingMetadata(layer2Links, internalIps, () => false)

    // The rp_filter of the InternalIP is looked up among all links, because its link may be excluded from Layer 2.
    const { isStrict } = buildLocalForwardingMetadata(links, internalIps, kernel.isStrict)

    const previousDefaultLink = this.defaultLink
    this.defaultLink = kernel.defaultLink()

    // A strict rp_filter drops the packets of routed clients on every link but that of the default route.
    const filteredAddresses = [...internalIps, ...addresses].filter((ip) => {
      const link = findOnLinkInterface(ip, links)?.link.name
      if (link === undefined || this.defaultLink === null) return false
      return link !== this.defaultLink && kernel.isStrict(link)
    })

    const hasChanged = this.#store(node, {
      addresses,
      isStrict,
      ...(filteredAddresses.length > 0 && { filteredAddresses }),
    })

    // Drop the rp_filter settings that `isStrict` has cached if one of them is outdated.
    const hasFilterChanged = this.#strictLinks
      .entries()
      .some(([link, wasStrict]) => kernel.isStrict(link) !== wasStrict)
    if (hasFilterChanged) this.#strictLinks.clear()

    if (hasChanged || hasFilterChanged || this.defaultLink !== previousDefaultLink) onChange()
  }

  /** Stores the forwarding metadata that the other live speakers publish. */
  updateRemote(members: readonly Readonly<{ name: string; forwarding: ForwardingMetadata | undefined }>[]): void {
    let hasChanged = false
    for (const { name, forwarding } of members) {
      if (!forwarding) continue

      const isDifferent = this.#store(name, forwarding)
      if (isDifferent) hasChanged = true
    }

    if (hasChanged) this.#options.onChange()
  }

  /** Stores a node's forwarding metadata and returns whether it changed. */
  #store(name: string, metadata: ForwardingMetadata): boolean {
    const before = this.published.get(name)
    this.published.set(name, metadata)
    return before !== metadata && !isDeepStrictEqual(before, metadata)
  }
}
