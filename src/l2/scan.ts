// SPDX-License-Identifier: Apache-2.0
/** Selects the links that Layer 2 may use. */
import { hasVirtualMac, type Link } from '../lib/net.ts'

/** A regular expression or an equivalent, which returns the position of its match in the name, or -1. */
export type NamePattern = Readonly<{ [Symbol.search](name: string): number }>

/**
 * The links, by name, that no exclude pattern matches and that have no virtual MAC address, up or down. `interfaces` of
 * an advertisement may name them.
 */
export function localLinks(links: readonly Link[], exclude: readonly NamePattern[]): Map<string, Link> {
  const local = links.filter(
    (link) => !hasVirtualMac(link) && !exclude.some((pattern) => link.name.search(pattern) >= 0),
  )
  return new Map(local.map((link) => [link.name, link]))
}

/**
 * Whether ARP is answered on the link: on every Ethernet link that is up, supports ARP and has no master. It needs no
 * address of its own. For a member of a bridge, bond or VRF, the interface above it answers.
 */
export function answersArp(link: Link): boolean {
  return link.up && link.broadcast && !link.noArp && !link.hasMaster && link.mac !== null
}

/**
 * Whether neighbour discovery is answered on the link: on every Ethernet link that is up, supports multicast and has no
 * master. Advertisements come from the link-local address, so the link needs one that is in use.
 */
export function answersNdp(link: Link): boolean {
  return link.up && link.multicast && !link.noArp && !link.hasMaster && link.mac !== null && link.linkLocal !== null
}

/** Whether clients can reach this node by the link now: it has a carrier, and ARP is answered on it. */
export function isPlugged(link: Link): boolean {
  return link.carrier && answersArp(link)
}
