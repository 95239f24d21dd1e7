// SPDX-License-Identifier: Apache-2.0
/**
 * Decodes the kernel's netlink messages about links and their addresses (rtnetlink(7)). Numbers are in host byte order,
 * which is little endian on both supported architectures.
 *
 *   nlmsghdr   u32 length · u16 type · u16 flags · u32 sequence · u32 port
 *   ifinfomsg  u8 family · u8 – · u16 hardware type · i32 index · u32 flags · u32 change mask
 *   ifaddrmsg  u8 family · u8 prefix length · u8 flags · u8 scope · u32 index of the link
 *   rtattr     u16 length · u16 type · value, padded to 4 bytes
 */

import { ADDRESS_BITS, formatIp, type Ip, type IpFamily } from '../net/ip.ts'
import { decodeIpFromBytes } from '../net/ip-bytes.ts'
import type { Link, LinkAddress } from '../net/links.ts'
import { formatMac } from '../net/mac-and-hex.ts'
import { isLinkLocal, maskIp } from '../net/prefix.ts'

const LITTLE_ENDIAN = true
const NEWLINK = 16
const GETLINK = 18
const NEWADDR = 20
const GETADDR = 22
const HEADER_BYTES = 16
const ATTRIBUTE_HEADER_BYTES = 4
const INFO_BYTES = 16
const ADDR_BYTES = 8
/** Byte offsets of fields in nlmsghdr, ifinfomsg and ifaddrmsg. */
const NLMSGHDR = { typeAt: 4, flagsAt: 6 } as const
const IFINFOMSG = { hardwareTypeAt: 2, indexAt: 4, flagsAt: 8 } as const
const IFADDRMSG = { prefixBitsAt: 1, flagsAt: 2, indexAt: 4 } as const
const MAC_BYTES = 6
const HARDWARE_ETHERNET = 1
const ATTRIBUTE_ADDRESS = 1
const ATTRIBUTE_NAME = 3
const ATTRIBUTE_MTU = 4
const ATTRIBUTE_PARENT = 5
const ATTRIBUTE_MASTER = 10
const ATTRIBUTE_LINK_INFO = 18
/** IFLA_EXT_MASK, and its value RTEXT_FILTER_SKIP_STATS. */
const ATTRIBUTE_FILTER = 29
const FILTER_SKIP_STATISTICS = 1 << 3
/** IFLA_LINK_NETNSID, which is present if the parent is in another network namespace. */
const ATTRIBUTE_PARENT_NAMESPACE = 37
/** The two upper bits of an attribute's type are flags. */
const ATTRIBUTE_TYPE_MASK = 0x3fff
const LINK_INFO_KIND = 1
const LINK_INFO_DATA = 2
const LINK_INFO_SLAVE_KIND = 4
const BOND_MODE = 1
const BOND_ACTIVE_SLAVE = 2
const BOND_MODE_ALB = 6
const FLAG_REQUEST = 0x001
const FLAG_DUMP_INTERRUPTED = 0x010
const FLAG_DUMP = 0x300
const FLAG_UP = 1 << 0
const FLAG_BROADCAST = 1 << 1
const FLAG_NOARP = 1 << 7
const FLAG_MULTICAST = 1 << 12
const FLAG_LOWER_UP = 1 << 16

/** The kernel's address family numbers, AF_INET and AF_INET6. */
export const ADDRESS_FAMILY_NUMBERS = { ipv4: 2, ipv6: 10 } as const
export const IP_FAMILIES_BY_AF_NUMBER = new Map<number | undefined, IpFamily>([
  [2, 'ipv4'],
  [10, 'ipv6'],
])
const ADDR_ADDRESS = 1
const ADDR_LOCAL = 2
const ADDR_CACHE_INFO = 6
/** Offset of `cstamp` in struct ifa_cacheinfo: when the address was added, in hundredths of a second since boot. */
const CREATED_OFFSET = 8
const ADDR_FLAGS = 8
/** IFA_F_NODAD. keepalived sets it, so that an address works as soon as it has moved. */
const NO_DAD = 0x02
/** IFA_F_DEPRECATED. kube-vip sets it, so that the kernel does not choose the address as a source. */
const DEPRECATED = 0x20
/** IFA_F_PERMANENT: the address has no lifetime, so it does not come from a DHCP lease. */
const NO_LIFETIME = 0x80
/** IFA_F_DADFAILED and IFA_F_TENTATIVE: another host has the address, or may have it. */
const NOT_USABLE = 0x08 | 0x40

/**
 * The requests whose joined replies `decodeLinks` takes. Each IP family has its own request, because a dump of all
 * families forgets an interruption when it proceeds to the next family.
 */
export const LINK_DUMP_REQUESTS: readonly Uint8Array[] = [
  encodeNetlinkRequest(
    { type: GETLINK, isDump: true },
    new Uint8Array(INFO_BYTES),
    new Map([[ATTRIBUTE_FILTER, encodeUint32(FILTER_SKIP_STATISTICS)]]),
  ),
  ...Object.values(ADDRESS_FAMILY_NUMBERS).map((family) =>
    encodeNetlinkRequest({ type: GETADDR, isDump: true }, new Uint8Array(ADDR_BYTES).with(0, family)),
  ),
]

/** Returns the requests for one link and its addresses. A kernel before 4.20 responds with the addresses of all links. */
export function encodeSingleLinkRequests(index: number): readonly Uint8Array[] {
  const encodeHeader = (family: number, length: number) =>
    Buffer.concat([encodeUint32(family), encodeUint32(index)], length)

  return [
    encodeNetlinkRequest({ type: GETLINK, isDump: false }, encodeHeader(0, INFO_BYTES)),
    ...Object.values(ADDRESS_FAMILY_NUMBERS).map((family) =>
      encodeNetlinkRequest({ type: GETADDR, isDump: true }, encodeHeader(family, ADDR_BYTES)),
    ),
  ]
}

/** Reports whether a reply starts with a veth, whose fields do not depend on any other link. */
export function isVethReply(reply: Uint8Array): boolean {
  const [message] = splitNetlinkMessages(reply)
  return message?.type === NEWLINK && decodeLink(message.body)?.kind === 'veth'
}

/**
 * Reports whether a link can change without changing another one, as a Pod's can. The uplink of a bridge decides its
 * carrier, and the loss of an address silently removes the routes that have it as their source.
 */
export function affectsNoOtherLink({ name, master, addresses }: Link): boolean {
  return addresses.length === 0 && (master === null || GUEST_PORT_PATTERN.test(name))
}

/**
 * Returns a dump, or no bytes if it begins with another address family than the request names. A kernel without IPv6
 * responds to a request for that family with the addresses of all families.
 */
export function dropDumpOfOtherFamily(dump: Uint8Array, request: Uint8Array): Uint8Array {
  return dump[HEADER_BYTES] === request[HEADER_BYTES] ? dump : new Uint8Array()
}

/** Returns whether a kernel table changed during a dump, which may then lack or repeat entries (NLM_F_DUMP_INTR). */
export function isDumpInterrupted(dump: Uint8Array): boolean {
  return ((dump[NLMSGHDR.flagsAt] ?? 0) & FLAG_DUMP_INTERRUPTED) !== 0
}

/**
 * Decodes the links in a netlink dump, each with its usable addresses: one link-local address, and the others in kernel
 * order. Skips other message types and a truncated final message. Set `hasVrrp` if a VRRP daemon runs on this machine.
 */
export function decodeLinks(bytes: Uint8Array, { hasVrrp = false } = {}): Link[] {
  const links: DecodedLink[] = []
  const addressesByLink = new Map<number, Addresses>()
  for (const { type, body } of splitNetlinkMessages(bytes)) {
    if (type === NEWLINK) {
      const link = decodeLink(body)
      if (link) links.push(link)
    } else if (type === NEWADDR) {
      collectAddress(body, addressesByLink, hasVrrp)
    }
  }

  return applyUplinkCarriers(links).map((link) => {
    const addresses = addressesByLink.get(link.index)
    if (!addresses) return link

    const { linkLocal, others } = addresses
    // keepalived adds its floating addresses without duplicate address detection (DAD).
    const linkLocalMayFloat = hasVrrp && linkLocal?.skipsDad
    return {
      ...link,
      linkLocal: linkLocal && formatIp(linkLocal.ip),
      ...(linkLocalMayFloat && { linkLocalMayFloat }),
      addresses: others,
    }
  })
}

/** A link with its kind, such as `bridge`, and the index of the link on which it is stacked. */
type DecodedLink = Link & Readonly<{ kind: string; parent: number | null }>

/** Matches the bridge ports that lead to guests: those of QEMU, libvirt, containers and the firewall of Proxmox VE. */
const GUEST_PORT_PATTERN = /^(?:tap|vnet|veth|fw)/

/**
 * Sets `isBridged` for each bridge that has uplinks, and for the VLANs and macvlans on such a bridge. Clears their
 * `carrier` if all uplinks lack a carrier. The kernel reports that a bridge has a carrier as long as any port has one,
 * even the port of a guest. Sets `isHostOnly` for each other bridge.
 */
function applyUplinkCarriers(links: readonly DecodedLink[]): Link[] {
  // The uplinks of a bridge are its ports that do not lead to guests. A bridge without uplinks maps to undefined.
  const nonGuestLinks = links.filter(({ name }) => !GUEST_PORT_PATTERN.test(name))
  const uplinksByMaster = Map.groupBy(nonGuestLinks, ({ master }) => master)
  const uplinksByBridge = new Map<number | null, readonly Link[] | undefined>()
  for (const { index, kind } of links) {
    if (kind === 'bridge') uplinksByBridge.set(index, uplinksByMaster.get(index))
  }

  return links.map(({ kind, parent, ...link }) => {
    // A VLAN or macvlan depends on the uplinks of its parent. A bridge depends on its own uplinks. For any other link,
    // the lookup finds no uplinks.
    const bridgeIndex = kind.endsWith('vlan') ? parent : link.index
    const uplinks = uplinksByBridge.get(bridgeIndex)
    if (!uplinks) return kind === 'bridge' ? { ...link, isHostOnly: true } : link
    return { ...link, isBridged: true, carrier: link.carrier && uplinks.some(({ carrier }) => carrier) }
  })
}

/** Yields the type and body of each netlink message. Skips a truncated final message. */
export function* splitNetlinkMessages(bytes: Uint8Array): Generator<Readonly<{ type: number; body: Uint8Array }>> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  let at = 0
  while (at + HEADER_BYTES <= bytes.length) {
    const length = view.getUint32(at, LITTLE_ENDIAN)
    if (length < HEADER_BYTES || at + length > bytes.length) break

    const type = view.getUint16(at + NLMSGHDR.typeAt, LITTLE_ENDIAN)
    yield { type, body: bytes.subarray(at + HEADER_BYTES, at + length) }
    at += alignTo4Bytes(length)
  }
}

/** Encodes a netlink request from its fixed header and its attributes, whose lengths must be multiples of 4 bytes. */
export function encodeNetlinkRequest(
  { type, isDump }: Readonly<{ type: number; isDump: boolean }>,
  header: Uint8Array,
  attributes: ReadonlyMap<number, Uint8Array> = new Map(),
): Uint8Array {
  // An attribute starts with a u16 length and a u16 type. As one little-endian word, the type is the upper half.
  const attributeParts = [...attributes].flatMap(([attributeType, value]) => {
    const length = ATTRIBUTE_HEADER_BYTES + value.length
    return [encodeUint32((attributeType << 16) | length), value]
  })

  // The nlmsghdr is filled in last, when the total length is known.
  const message = Buffer.concat([new Uint8Array(HEADER_BYTES), header, ...attributeParts])
  message.writeUInt32LE(message.length)
  message.writeUInt16LE(type, NLMSGHDR.typeAt)
  message.writeUInt16LE(isDump ? FLAG_REQUEST | FLAG_DUMP : FLAG_REQUEST, NLMSGHDR.flagsAt)
  return message
}

function alignTo4Bytes(length: number): number {
  return (length + 3) & ~3
}

/** Encodes an unsigned 32-bit number in host byte order. */
export function encodeUint32(value: number): Uint8Array {
  return new Uint8Array(Uint32Array.of(value).buffer)
}

type LinkLocal = Readonly<{ ip: Ip; skipsDad: boolean; createdCs: number }>
type Addresses = { linkLocal: LinkLocal | null; readonly others: LinkAddress[] }

/**
 * Decodes the body of an RTM_NEWADDR message and adds the address to the entry of its link in `addressesByLink`. Skips
 * an address that has not passed duplicate address detection. Of a link's IPv6 link-local addresses, only one is kept.
 */
function collectAddress(bytes: Uint8Array, addressesByLink: Map<number, Addresses>, hasVrrp: boolean): void {
  const family = IP_FAMILIES_BY_AF_NUMBER.get(bytes[0])
  if (bytes.length < ADDR_BYTES || !family) return

  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const attributes = decodeNetlinkAttributes(bytes.subarray(ADDR_BYTES))
  // With a peer (ip address add A peer B), IFA_ADDRESS is the peer's address and IFA_LOCAL the local one. Otherwise
  // either may be missing.
  const address = readIpAttribute(attributes.get(ADDR_ADDRESS), family)
  const local = readIpAttribute(attributes.get(ADDR_LOCAL), family)
  const localIp = local ?? address
  // The header holds only the low eight flag bits, and kernels before 3.14 send only those.
  const flags = readUint32(attributes.get(ADDR_FLAGS)) ?? view.getUint8(IFADDRMSG.flagsAt)
  if (!localIp || (flags & NOT_USABLE) !== 0) return

  const index = view.getUint32(IFADDRMSG.indexAt, LITTLE_ENDIAN)
  const addresses = addressesByLink.getOrInsertComputed(index, () => ({ linkLocal: null, others: [] }))

  if (isLinkLocal(localIp)) {
    const createdCs = readUint32(attributes.get(ADDR_CACHE_INFO)?.subarray(CREATED_OFFSET, CREATED_OFFSET + 4)) ?? 0
    const candidate = { ip: localIp, skipsDad: (flags & NO_DAD) !== 0, createdCs }
    if (!addresses.linkLocal || isPreferred(candidate, addresses.linkLocal)) addresses.linkLocal = candidate
    return
  }

  // A floating address can move to another machine. kube-vip marks its addresses as deprecated. Those of a VRRP daemon
  // look like any static address.
  const isDeprecated = (flags & DEPRECATED) !== 0
  const isStatic = (flags & NO_LIFETIME) !== 0
  const mayFloat = isDeprecated || (hasVrrp && isStatic)
  addresses.others.push({
    address: formatIp(localIp),
    prefixBits: getLocalPrefixBits({ localIp, peerIp: address ?? localIp }, view.getUint8(IFADDRMSG.prefixBitsAt)),
    ...(mayFloat && { mayFloat }),
  })
}

/**
 * Returns whether one link-local address is more likely to be permanent than another. A link gets its permanent address
 * when it comes up, with duplicate address detection. A floating one, such as VRRP's fe80::1, is added later and skips
 * that check. The lower address breaks ties, so that the kernel's order does not matter.
 */
function isPreferred(candidate: LinkLocal, other: LinkLocal): boolean {
  if (candidate.skipsDad !== other.skipsDad) return other.skipsDad
  if (candidate.createdCs !== other.createdCs) return candidate.createdCs < other.createdCs
  return candidate.ip.bits < other.ip.bits
}

/**
 * Returns the prefix length of the local address. The kernel reports the prefix length of the peer. If the peer's
 * prefix does not contain the local address, the result is that of a host prefix (32 or 128).
 */
function getLocalPrefixBits({ localIp, peerIp }: Readonly<{ localIp: Ip; peerIp: Ip }>, bits: number): number {
  const width = ADDRESS_BITS[localIp.family]
  const isInPeerPrefix = bits <= width && maskIp(localIp, bits).bits === maskIp(peerIp, bits).bits
  return isInPeerPrefix ? bits : width
}

/** Reads an IP address from a netlink attribute. Returns null if the attribute is missing or has the wrong length. */
export function readIpAttribute(bytes: Uint8Array | undefined, family: IpFamily): Ip | null {
  return bytes && bytes.length * 8 === ADDRESS_BITS[family] ? decodeIpFromBytes(bytes, family) : null
}

/**
 * Reads an unsigned 32-bit number from a netlink attribute. Returns null if the attribute is missing or has the wrong
 * length.
 */
export function readUint32(bytes: Uint8Array | undefined): number | null {
  return bytes?.length === 4 ? new DataView(bytes.buffer, bytes.byteOffset, 4).getUint32(0, LITTLE_ENDIAN) : null
}

/** Decodes the body of an RTM_NEWLINK message into a link without addresses. Returns undefined if it is incomplete. */
function decodeLink(bytes: Uint8Array): DecodedLink | undefined {
  if (bytes.length < INFO_BYTES) return undefined

  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const flags = view.getUint32(IFINFOMSG.flagsAt, LITTLE_ENDIAN)
  const attributes = decodeNetlinkAttributes(bytes.subarray(INFO_BYTES))
  const name = attributes.get(ATTRIBUTE_NAME)
  const address = attributes.get(ATTRIBUTE_ADDRESS)
  if (!name) return undefined

  const hardwareType = view.getUint16(IFINFOMSG.hardwareTypeAt, LITTLE_ENDIAN)
  const isEthernet = hardwareType === HARDWARE_ETHERNET && address?.length === MAC_BYTES

  // IFLA_LINKINFO nests the kind of this link, the kind of its master (IFLA_INFO_SLAVE_KIND) and kind-specific data.
  const info = decodeNetlinkAttributes(attributes.get(ATTRIBUTE_LINK_INFO) ?? new Uint8Array())
  const kind = decodeLinkKind(info.get(LINK_INFO_KIND))
  const masterKind = decodeLinkKind(info.get(LINK_INFO_SLAVE_KIND))
  const bondData = kind === 'bond' ? info.get(LINK_INFO_DATA) : undefined
  const bond = bondData && decodeNetlinkAttributes(bondData)
  const activeSlave = readUint32(bond?.get(BOND_ACTIVE_SLAVE))

  // An interface index from another network namespace has no meaning in this one.
  const parent = attributes.has(ATTRIBUTE_PARENT_NAMESPACE) ? null : readUint32(attributes.get(ATTRIBUTE_PARENT))

  return {
    kind,
    parent,
    ...(kind === 'macvlan' && parent !== null && { macvlanParent: parent }),
    ...(kind === 'vrf' && { isVrf: true }),
    ...(masterKind === 'vrf' && { isVrfMember: true }),
    ...(activeSlave !== null && { activeSlave }),
    ...(bond?.get(BOND_MODE)?.[0] === BOND_MODE_ALB && { isAlbBond: true }),
    index: view.getInt32(IFINFOMSG.indexAt, LITTLE_ENDIAN),
    name: new TextDecoder().decode(name).replace(/\0.*$/s, ''),
    mac: isEthernet ? formatMac(address) : null,
    up: (flags & FLAG_UP) !== 0,
    carrier: (flags & FLAG_LOWER_UP) !== 0,
    broadcast: (flags & FLAG_BROADCAST) !== 0,
    noArp: (flags & FLAG_NOARP) !== 0,
    mtu: readUint32(attributes.get(ATTRIBUTE_MTU)) ?? 0,
    multicast: (flags & FLAG_MULTICAST) !== 0,
    hasMaster: attributes.has(ATTRIBUTE_MASTER),
    master: readUint32(attributes.get(ATTRIBUTE_MASTER)),
    linkLocal: null,
    addresses: [],
  }
}

/** Decodes the NUL-terminated kind of a link, such as `bridge`. Returns '' if the attribute is missing. */
function decodeLinkKind(bytes: Uint8Array | undefined): string {
  return new TextDecoder().decode(bytes).replace('\0', '')
}

/** Decodes a sequence of netlink attributes into a map from type to value. */
export function decodeNetlinkAttributes(bytes: Uint8Array): Map<number, Uint8Array> {
  const attributes = new Map<number, Uint8Array>()
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)

  let at = 0
  while (at + ATTRIBUTE_HEADER_BYTES <= bytes.length) {
    const length = view.getUint16(at, LITTLE_ENDIAN)
    if (length < ATTRIBUTE_HEADER_BYTES || at + length > bytes.length) break

    const type = view.getUint16(at + 2, LITTLE_ENDIAN) & ATTRIBUTE_TYPE_MASK
    attributes.set(type, bytes.subarray(at + ATTRIBUTE_HEADER_BYTES, at + length))
    at += alignTo4Bytes(length)
  }
  return attributes
}
