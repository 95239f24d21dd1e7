// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the neighbour table of this network namespace (rtnetlink(7)). Needs no capability.
 *
 *   ndmsg  u8 family · 3 bytes of padding · s32 interface index · u16 state · u8 flags · u8 type
 */
import { type Ip, isSameIp } from '../net/ip.ts'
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

const NETLINK_ROUTE = 0
const RTM_GETNEIGH = 30
const NDMSG_BYTES = 12
const NDA_DST = 1
const NDA_LLADDR = 2
const MAC_BYTES = 6

/**
 * Returns the MAC addresses of the permanent neighbour entries for an IP address, by interface index. The result is
 * empty if the table cannot be read.
 */
export function listPermanentNeighbors(ip: Ip): ReadonlyMap<number, string> {
  const header = new Uint8Array(NDMSG_BYTES)
  header[0] = ADDRESS_FAMILY_NUMBERS[ip.family]
  const request = encodeNetlinkRequest({ type: RTM_GETNEIGH, isDump: true }, header)
  const reply = loadNativeAddon().netlinkRequest(NETLINK_ROUTE, request)
  const macs = new Map<number, string>()
  // The addon drops all other entries, of which a node may have many thousands.
  for (const { body } of typeof reply === 'number' ? [] : splitNetlinkMessages(reply)) {
    const index = readUint32(body.subarray(4, 8))
    const attributes = decodeNetlinkAttributes(body.subarray(NDMSG_BYTES))
    const [address, mac] = [readIpAttribute(attributes.get(NDA_DST), ip.family), attributes.get(NDA_LLADDR)]
    if (index && address && isSameIp(address, ip) && mac?.length === MAC_BYTES) macs.set(index, formatMac(mac))
  }
  return macs
}
