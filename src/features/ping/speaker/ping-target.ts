// SPDX-License-Identifier: Apache-2.0
/** Chooses the address of this node to which echo requests are translated. Clients never see it. */
import { type Ip, type IpFamily, isSameIp, parseIp } from '../../../net/ip.ts'
import type { Link } from '../../../net/links.ts'
import { type Cidr, isIpInCidrPrefix, isLinkLocal } from '../../../net/prefix.ts'

/** The kernel drops packets from the network whose destination is a loopback address. */
const LOOPBACK_NETWORKS: readonly Cidr[] = [
  { family: 'ipv4', first: 127n << 24n, prefixBits: 8 },
  { family: 'ipv6', first: 1n, prefixBits: 128 },
]

/**
 * Returns a local address of the family, or null if there is none. The first of `preferred` that is local wins. Other
 * addresses qualify only if they cannot move to another machine.
 */
export function choosePingTarget(family: IpFamily, links: readonly Link[], preferred: readonly Ip[]): Ip | null {
  const vrfs = new Set(links.flatMap(({ isVrf, index }) => (isVrf ? index : [])))
  const local = links
    .filter(({ up, index, master }) => up && !vrfs.has(master ?? index))
    .flatMap(({ addresses }) => addresses)
    .flatMap(({ address, mayFloat }) => {
      const ip = parseIp(address)
      return ip?.family === family && !isLoopbackOrLinkLocal(ip) ? { ip, mayFloat } : []
    })
  const isLocal = (wanted: Ip) => local.some(({ ip }) => isSameIp(ip, wanted))
  return preferred.find(isLocal) ?? local.find(({ mayFloat }) => !mayFloat)?.ip ?? null
}

function isLoopbackOrLinkLocal(ip: Ip): boolean {
  return isLinkLocal(ip) || LOOPBACK_NETWORKS.some((network) => isIpInCidrPrefix(network, ip))
}
