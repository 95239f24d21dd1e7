// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the neighbor table of this network namespace (rtnetlink(7)). Needs no capability.
 *
 *   ndmsg  u8 family · 3 bytes of padding · s32 interface index · u16 state · u8 flags · u8 type
 *   nda_cacheinfo  u32 confirmed · u32 used · u32 updated, each in clock ticks ago · u32 references
 */
import { type Ip, isSameIp } from '../net/ip.ts'
import type { Link } from '../net/links.ts'
import { formatMac } from '../net/mac-and-hex.ts'
import { loadNativeAddon } from './native-addon.ts'
import {
  ADDRESS_FAMILY_NUMBERS,
  decodeNetlinkAttributes,
  encodeNetlinkRequest,
  readIpAttribute,
  readUint32,
  splitNetlinkMessages,
} from './netlink.ts'
import { lookUpDefaultRoute } from './routes.ts'

const NETLINK_ROUTE = 0
const RTM_GETNEIGH = 30
const NDMSG_BYTES = 12
const NDMSG_INDEX_OFFSET = 4
const NDMSG_STATE_OFFSET = 8
const CACHEINFO_UPDATED_OFFSET = 8
const NDA_DST = 1
const NDA_LLADDR = 2
const NDA_CACHEINFO = 3
const NUD_PERMANENT = 0x80
const CLOCK_TICK_MS = 10
const MAC_BYTES = 6

/**
 * Returns the MAC addresses of the permanent neighbor entries for an IP address, by interface index. The result is
 * empty if the table cannot be read.
 */
export function listPermanentNeighbors(ip: Ip): ReadonlyMap<number, string> {
  const macs = new Map<number, string>()
  for (const { index, isPermanent, attributes } of listEntries(ip)) {
    const mac = attributes.get(NDA_LLADDR)
    if (isPermanent && mac?.length === MAC_BYTES) macs.set(index, formatMac(mac))
  }
  return macs
}

/**
 * Returns the default gateways whose neighbor entry is incomplete or failed, with the time since that entry last
 * changed. Sends no packet.
 */
export function listUnresolvedGateways(links: readonly Link[]) {
  return (['ipv4', 'ipv6'] as const).flatMap((family) => {
    const { gateway, link = '' } = lookUpDefaultRoute(family, links) ?? {}
    if (!gateway) return []

    // `listEntries` returns only permanent and unresolved entries, so one that is not permanent is unresolved.
    const linkIndex = links.find(({ name }) => name === link)?.index
    const unresolved = listEntries(gateway).find(({ index, isPermanent }) => index === linkIndex && !isPermanent)

    const cacheInfo = unresolved?.attributes.get(NDA_CACHEINFO)
    const ticksSinceUpdate = readUint32(cacheInfo?.subarray(CACHEINFO_UPDATED_OFFSET, CACHEINFO_UPDATED_OFFSET + 4))
    if (ticksSinceUpdate === null) return []

    return { gateway, link, attemptAgeMs: ticksSinceUpdate * CLOCK_TICK_MS }
  })
}

/**
 * Returns the permanent and the unresolved neighbor entries of `ip`, or none if the netlink request fails. The addon
 * drops the entries in other states, of which a node may have thousands.
 */
function listEntries(ip: Ip) {
  const header = new Uint8Array(NDMSG_BYTES)
  header[0] = ADDRESS_FAMILY_NUMBERS[ip.family]
  const request = encodeNetlinkRequest({ type: RTM_GETNEIGH, isDump: true }, header)
  const reply = loadNativeAddon().netlinkRequest(NETLINK_ROUTE, request)
  if (typeof reply === 'number') return []

  return [...splitNetlinkMessages(reply)].flatMap(({ body }) => {
    const index = readUint32(body.subarray(NDMSG_INDEX_OFFSET, NDMSG_STATE_OFFSET))
    const attributes = decodeNetlinkAttributes(body.subarray(NDMSG_BYTES))
    const address = readIpAttribute(attributes.get(NDA_DST), ip.family)
    if (!index || !address || !isSameIp(address, ip)) return []

    // The state is the lower half of this word.
    const state = readUint32(body.subarray(NDMSG_STATE_OFFSET, NDMSG_BYTES)) ?? 0
    return { index, isPermanent: (state & NUD_PERMANENT) !== 0, attributes }
  })
}
