// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which packets a node may forward: from which interfaces, and from which sources. Pure.
 *
 * A packet is copied before the host's reverse-path filter and firewall see it. If the copy stays in the network in which the
 * packet arrived, the next node filters it as this one would have. A copy that changes the network escapes those filters, so it
 * is made only after a strict reverse-path check.
 */
import { type AdmittedLink, isEncodableLinkName, PREFIX_STEP_BITS } from '../../../connections/codec.ts'
import { type Family, WIDTH } from '../../../lib/ip.ts'
import { type Cidr, formatCidr, parseCidr } from '../../../lib/prefix.ts'

/** Each source range is an entry for each port on each node, so one address of a Service gets at most this many. */
export const MAX_SOURCE_ENTRIES = 256

/** What decides on the interfaces of one address on one node. All strings are names of interfaces. */
export type LinkAdmissionInput = Readonly<{
  /** Where the address is announced. */
  ingress: readonly string[]
  /** That of the InternalIP, to which other nodes send their copies if they share no ingress network with this one. */
  own: string | undefined
  /** By which this node sends its copies, one for each target. */
  egress: readonly (string | undefined)[]
  /** Whether the host accepts packets on the interface although its replies leave by another one. */
  isAsymmetric(link: string): boolean
}>

/** Returns the interfaces on which packets for the address are forwarded, each with its reverse-path check. */
export function listAdmittedLinks({ ingress, own, egress, isAsymmetric }: LinkAdmissionInput): readonly AdmittedLink[] {
  const staysOn = (link: string) => egress.every((name) => name === link)
  const links = ingress.map(
    (name): AdmittedLink => ({ name, role: staysOn(name) && isAsymmetric(name) ? 'asymmetric' : 'ingress' }),
  )
  // Where packets arrive on `own` alone, a copy passes the same check as the original, and a low time to live earns nothing.
  if (own !== undefined && staysOn(own) && ingress.some((name) => name !== own))
    links.push({ name: own, role: 'transit' })
  return links.filter(({ name }) => isEncodableLinkName(name))
}

/**
 * Explains which connections to `address` the result of `listAdmittedLinks` keeps from being forwarded although the host accepts
 * their packets, and what to do. Returns null if there are none. `defaultLink` is the interface of the IPv4 default route.
 * `hasTransitSenders`: some node that announces the address reaches this one only by `own`.
 */
export function explainRefusedLinks(
  address: string,
  { ingress, own, egress, isAsymmetric }: LinkAdmissionInput,
  { defaultLink, hasTransitSenders }: Readonly<{ defaultLink: string | null; hasTransitSenders: boolean }>,
): string | null {
  const leaves = (link: string) => egress.some((name) => name !== link)
  const remedy = 'announce the address on one interface, on which all nodes have addresses in one network'
  const isRoutedBack = defaultLink === null || ingress.includes(defaultLink)
  const strict = isRoutedBack ? undefined : ingress.find((name) => leaves(name) && isAsymmetric(name))
  if (strict !== undefined) {
    return (
      `connections to ${address} that arrive on ${strict} are not forwarded if the route to their client uses ${defaultLink}; ` +
      `${remedy}, or route the clients by ${strict} and set rp_filter=1 there`
    )
  }
  if (own === undefined || ingress.includes(own) || !hasTransitSenders || !leaves(own)) return null
  return (
    `connections to ${address} that other nodes forward to ${own} are not forwarded further, because only some nodes ` +
    `share a network on the announcing interface; ${remedy}`
  )
}

/** `ranges` is undefined if any source is allowed. `isTruncated`: some allowed sources are missing from it. */
export type AdmittedSources = Readonly<{ ranges: readonly Cidr[] | undefined; isTruncated: boolean }>

/**
 * Converts spec.loadBalancerSourceRanges to the prefixes of one family that the agent takes, for a Service with `portCount`
 * forwarded ports. The result never allows a source that `texts` does not: what is malformed or over the limit is left out.
 */
export function listAdmittedSources(texts: readonly string[], family: Family, portCount: number): AdmittedSources {
  // The API server allows spaces around a range.
  const parsed = texts.flatMap((text) => parseCidr(text.trim()) ?? []).filter((range) => range.family === family)
  if (texts.length === 0 || parsed.some(({ prefixBits }) => prefixBits === 0))
    return { ranges: undefined, isTruncated: false }
  const ranges = [...new Map(parsed.flatMap(splitToStep).map((range) => [formatCidr(range), range])).values()]
  const limit = Math.floor(MAX_SOURCE_ENTRIES / portCount)
  return { ranges: ranges.slice(0, limit), isTruncated: ranges.length > limit }
}

/** Splits a prefix into the up to eight prefixes of the next length that is a multiple of PREFIX_STEP_BITS. */
function splitToStep({ family, first, prefixBits: given }: Cidr): readonly Cidr[] {
  const prefixBits = Math.ceil(given / PREFIX_STEP_BITS) * PREFIX_STEP_BITS
  const size = 1n << BigInt(WIDTH[family] - prefixBits)
  return Array.from({ length: 2 ** (prefixBits - given) }, (_, at) => ({
    family,
    first: first + BigInt(at) * size,
    prefixBits,
  }))
}

/** Explains why the connections of some clients of the Service `namespace/name` are not forwarded, and what to do. */
export function explainTruncatedSources(service: string): string {
  return (
    `connections to ${service} are forwarded for only some of its loadBalancerSourceRanges, because ranges times TCP ports ` +
    `exceed ${MAX_SOURCE_ENTRIES}; use fewer of them, and prefix lengths that are multiples of ${PREFIX_STEP_BITS}`
  )
}
