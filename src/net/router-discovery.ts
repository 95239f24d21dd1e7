// SPDX-License-Identifier: Apache-2.0
/**
 * Discovers routers on local links from their router advertisements (RFC 4861 §6), for unnumbered BGP peers, which are
 * identified by an interface instead of an address. It also advertises this node on those interfaces so that the
 * routers can discover it.
 */
export interface RouterDiscovery {
  /** Sets the interfaces on which to discover routers. */
  watch(links: readonly string[]): void
  /**
   * Returns the link-local addresses of the routers on an interface, in canonical text form. Router advertisements are
   * unauthenticated, so any host on the link can send or spoof one.
   */
  listRouters(link: string): readonly string[]
  /** Registers a listener that is called whenever the discovered routers change. It stays registered until `close`. */
  onChange(listener: () => void): void
  close(): void
}
