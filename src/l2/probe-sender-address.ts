// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the sender address of ARP and NDP probes. The choice matters, because receivers act on it:
 *
 * - A request from 0.0.0.0 or `::` means that the sender is about to take the target address (RFC 5227 §2.1.1, RFC 4862
 *   §5.4.3). dhcpcd gives up its address after two of them, and Linux never answers them by proxy.
 * - Any other request updates the receivers' entry for the sender address (RFC 826, RFC 4861 §7.2.3). If that address
 *   has just moved to another machine, the request draws the address's traffic to this node.
 */
import { ADDRESS_BITS, parseIp } from '../net/ip.ts'
import type { Link, LinkAddress } from '../net/links.ts'
import { getNeighborProtocol } from '../net/neighbor-fast-path.ts'
import { type Cidr, convertCidrToRange, doRangesOverlap, isIpInCidrPrefix, parseCidr } from '../net/prefix.ts'

/**
 * Cluster information that distinguishes this node's permanent addresses from floating ones. Addresses are in canonical
 * form.
 */
export type PermanentAddressHints = Readonly<{
  /** The first IPv4 address of type InternalIP in the Node's `status.addresses`; null if there is none. */
  nodeAddress: string | null
  isServiceAddress(address: string): boolean
}>

/**
 * Returns the sender IP address for an ARP or NDP probe for `target` on an interface, or null if no probe may be sent.
 */
export type ProbeSourceSelector = (link: Link, target: string) => string | null

type Candidate = LinkAddress & Readonly<{ subnet: Cidr }>

/** Links are immutable, so their addresses are parsed once and not for every probe. */
const cache = new WeakMap<Link, Readonly<{ nodeAddress: string | null; permanent: readonly Candidate[] }>>()

/**
 * Returns a permanent address of an interface to use as the sender of an ARP or NDP probe. Returns null if the
 * interface has no permanent address besides the probed one. For IPv6 the sender is the link-local address. For IPv4 an
 * address in the subnet of the probed address is preferred, since many hosts ignore senders from other subnets.
 * Tentative addresses are not part of a `Link`.
 */
export function selectProbeSource(link: Link, target: string, hints: PermanentAddressHints): string | null {
  if (getNeighborProtocol(target) === 'ndp') {
    const isLinkLocalUsable = !link.linkLocalMayFloat && link.linkLocal !== target
    return isLinkLocalUsable ? link.linkLocal : null
  }

  // The permanent addresses of a link are cached until the Node's address changes.
  let cached = cache.get(link)
  if (cached?.nodeAddress !== hints.nodeAddress) {
    cached = { nodeAddress: hints.nodeAddress, permanent: listPermanentAddresses(link, hints.nodeAddress) }
    cache.set(link, cached)
  }

  const usable = cached.permanent.filter(({ address }) => address !== target && !hints.isServiceAddress(address))
  if (usable.length <= 1) return usable[0]?.address ?? null

  const targetIp = parseIp(target)
  const inTargetSubnet = usable.find(({ subnet }) => targetIp && isIpInCidrPrefix(subnet, targetIp))
  return (inTargetSubnet ?? usable[0])?.address ?? null
}

/**
 * Returns the permanent IPv4 addresses of a link. The kernel does not record who added an address, so floating
 * addresses are recognised heuristically. The Node's address is permanent and comes first. Any other address qualifies
 * only if it is the first in its subnet, because keepalived, kube-vip and Pacemaker add a /32 or a further address in a
 * subnet that the link already has.
 *
 * A kubelet without --node-ip may mistake a floating address for the Node's. The Node's address is therefore skipped if
 * it appears to be floating and lies in the subnet of an address that appears to be fixed.
 */
function listPermanentAddresses({ addresses }: Link, nodeAddress: string | null): readonly Candidate[] {
  const candidates = addresses.flatMap((linkAddress) => {
    const { address, prefixBits } = linkAddress
    const isIpv4 = getNeighborProtocol(address) === 'arp'
    const subnet = isIpv4 ? parseCidr(`${address}/${prefixBits}`) : undefined
    return subnet ? { ...linkAddress, subnet } : []
  })

  // An address appears to be fixed unless the link marks it as possibly floating, or it is a /32.
  const fixed = candidates.filter(({ mayFloat, prefixBits }) => !mayFloat && prefixBits < ADDRESS_BITS.ipv4)
  const floatsInFixedSubnet = (candidate: Candidate) => !fixed.includes(candidate) && overlapsAny(candidate, fixed)

  // Start with the Node's address, then add the first fixed address of each other subnet.
  const permanent = candidates.filter(
    (candidate) => candidate.address === nodeAddress && !floatsInFixedSubnet(candidate),
  )
  for (const candidate of fixed) {
    if (!overlapsAny(candidate, permanent)) permanent.push(candidate)
  }
  return permanent
}

function overlapsAny(candidate: Candidate, others: readonly Candidate[]): boolean {
  return others.some(({ subnet }) => doRangesOverlap(convertCidrToRange(subnet), convertCidrToRange(candidate.subnet)))
}
