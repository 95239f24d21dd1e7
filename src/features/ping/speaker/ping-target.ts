// SPDX-License-Identifier: Apache-2.0
/** Chooses the address of this node to which echo requests are translated. Clients never see it. */
import { type Ip, type IpFamily, isSameIp, parseIp } from '../../../net/ip.ts'
import type { Link } from '../../../net/links.ts'
import { isLinkLocal, isLoopback } from '../../../net/prefix.ts'

/**
 * Returns a local address of the family, or null if there is none. The first of `preferred` that is local wins. Other
 * addresses qualify only if they cannot move to another machine.
 */
export function choosePingTarget(family: IpFamily, links: readonly Link[], preferred: readonly Ip[]): Ip | null {
  // A link is in a VRF if its master is a VRF device. A link without a master is in one if it is a VRF device itself.
  const vrfIndexes = new Set(links.flatMap(({ isVrf, index }) => (isVrf ? index : [])))
  const isInVrf = ({ index, master }: Link) => vrfIndexes.has(master ?? index)
  const usableLinks = links.filter((link) => link.up && !isInVrf(link))

  const local = usableLinks
    .flatMap(({ addresses }) => addresses)
    .flatMap(({ address, mayFloat }) => {
      const ip = parseIp(address)
      // The kernel drops packets from the network whose destination is a loopback address.
      return ip?.family === family && !isLoopback(ip) && !isLinkLocal(ip) ? { ip, mayFloat } : []
    })

  const isLocal = (wanted: Ip) => local.some(({ ip }) => isSameIp(ip, wanted))
  return preferred.find(isLocal) ?? local.find(({ mayFloat }) => !mayFloat)?.ip ?? null
}
