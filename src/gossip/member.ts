// SPDX-License-Identifier: Apache-2.0
/** Defines the record of a memberlist member, with conversions and validation for its fields. */
import { formatIp, parseIp } from '../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes, unmapIpv4 } from '../net/ip-bytes.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import type { AliveMessage, PushPullMemberState } from './messages.ts'

export type MemberState = PushPullMemberState['state']

export type Member = {
  readonly name: string
  /** IP address in 4 or 16 bytes, as the member sent it. */
  address: Uint8Array
  port: number
  meta: Uint8Array
  versions: Uint8Array
  state: MemberState
  incarnation: number
  /** When the member entered its current state, in monotonic milliseconds. */
  sinceMs: number
  /** When the member last acked a probe over any path, in monotonic milliseconds. */
  lastAckMs?: number | undefined
  /** The fallback path over which the member is reachable. Unset while it acks direct UDP pings. */
  reachableVia?: IndirectReachabilityPath | undefined
}

/**
 * The path over which a member is known to be alive although it does not ack direct UDP pings. `tcp`: it acks TCP
 * pings. `relay`: it acks only indirect pings sent through the member `by`. `bfd`: only its BFD session is up, so no
 * gossip reaches it.
 */
export type IndirectReachabilityPath = Readonly<{ way: 'tcp' | 'bfd' }> | Readonly<{ way: 'relay'; by: string }>

/** Read-only snapshot of a memberlist member for other components, with the address as text. */
export type MemberView = Readonly<Omit<Member, 'address' | 'versions'> & { address: string }>

/** Maximum length of a member name in bytes. This is the limit for DNS names, and therefore for Node names. */
const MAX_MEMBER_NAME_BYTES = 253
/** Maximum size of a member's metadata in bytes, as in memberlist. */
export const MAX_MEMBER_META_BYTES = 512
/** Highest incarnation number, which is a 32-bit field on the wire. */
export const MAX_INCARNATION = 0xffff_ffff

/**
 * The version numbers that this member advertises: protocol 1 to 5 with 2 in use, and delegate version 0. These are
 * memberlist's defaults, which MetalLB uses. memberlist rejects a member whose delegate version the others do not
 * support.
 */
export const MEMBERLIST_VERSIONS = Uint8Array.of(1, 5, 2, 0, 0, 0)

const UNSPECIFIED_ADDRESS = /^(?:0\.0\.0\.0|::)$/

/** Caches formatted addresses, because every change to one member causes all members to be listed. */
const addressTextCache = new WeakMap<Uint8Array, string>()

export function toMemberView(member: Member): MemberView {
  const { name, port, meta, state, incarnation, sinceMs, lastAckMs, reachableVia } = member

  const address = addressTextCache.getOrInsertComputed(member.address, () => formatMemberAddress(member.address))

  return { name, address, port, meta, state, incarnation, sinceMs, lastAckMs, reachableVia }
}

/** Converts a member to its entry in a push/pull message. */
export function toPushPullMemberState({
  name,
  address,
  port,
  meta,
  versions,
  incarnation,
  state,
}: Member): PushPullMemberState {
  return { name, address, port, meta, versions, incarnation, state }
}

/** Builds the `alive` message that describes a member. */
export function toAliveMessage({ name, address, port, meta, versions, incarnation }: Member): AliveMessage {
  return { type: 'alive', incarnation, node: name, address, port, meta, versions }
}

export function toSocketAddress({ address, port }: Pick<Member, 'address' | 'port'>): SocketAddress {
  return { address: formatMemberAddress(address), port }
}

/** Formats a 4-byte or 16-byte IP address in canonical form. Returns '' for any other length. */
export function formatMemberAddress(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join('.')
  if (bytes.length !== 16) return ''
  // Go sometimes stores IPv4 addresses in 16 bytes.
  return formatIp(unmapIpv4(decodeIpFromBytes(bytes, 'ipv6')))
}

/**
 * Parses an IP address into 4 or 16 bytes. Returns undefined for invalid text, and for 0.0.0.0 and ::, which cannot be
 * sent to.
 */
export function parseMemberAddress(text: string): Uint8Array | undefined {
  const ip = parseIp(text)
  if (!ip || UNSPECIFIED_ADDRESS.test(text)) return undefined
  return encodeIpToBytes(ip)
}

/**
 * Returns whether the address can belong to a single host. Packets to 0.0.0.0, ::, multicast or broadcast addresses
 * would reach many hosts, or this one.
 */
export function isUnicastAddress(bytes: Uint8Array): boolean {
  const text = formatMemberAddress(bytes)
  if (text === '' || UNSPECIFIED_ADDRESS.test(text)) return false

  if (text.includes(':')) return bytes[0] !== 0xff // ff00::/8 is multicast.

  // Multicast, reserved and broadcast addresses start at 224.0.0.0.
  const firstOctet = Number(text.split('.')[0])
  return firstOctet > 0 && firstOctet < 224
}

export function isDeadOrLeft({ state }: Pick<Member, 'state'>): boolean {
  return state === 'dead' || state === 'left'
}

/** Returns the highest memberlist protocol version that a member supports, or 0 if unknown. */
export function getMaxProtocolVersion({ versions }: Pick<Member, 'versions'>): number {
  return versions[1] ?? 0
}

/**
 * Returns whether each of two members uses protocol and delegate versions that the other supports. Old members that
 * send no versions are accepted. memberlist fails a whole push/pull because of one incompatible member. Here only that
 * member is excluded, so that it cannot affect the others.
 */
export function areVersionsCompatible(remote: Uint8Array, local: Uint8Array): boolean {
  if (remote.length === 0) return true
  if (remote.length < 6) return false

  const protocol = readVersionRange(remote, PROTOCOL_VERSIONS_OFFSET)
  if (protocol.min === 0 || protocol.max === 0 || protocol.min > protocol.max) return false

  const delegate = readVersionRange(remote, DELEGATE_VERSIONS_OFFSET)
  return (
    supportEachOther(protocol, readVersionRange(local, PROTOCOL_VERSIONS_OFFSET)) &&
    supportEachOther(delegate, readVersionRange(local, DELEGATE_VERSIONS_OFFSET))
  )
}

/** The versions that a member supports, and the version that it uses. */
type VersionRange = Readonly<{ min: number; max: number; current: number }>

const PROTOCOL_VERSIONS_OFFSET = 0
const DELEGATE_VERSIONS_OFFSET = 3

function readVersionRange(versions: Uint8Array, offset: number): VersionRange {
  return { min: versions[offset] ?? 0, max: versions[offset + 1] ?? 0, current: versions[offset + 2] ?? 0 }
}

function supportEachOther(a: VersionRange, b: VersionRange): boolean {
  return isInRange(a.current, b) && isInRange(b.current, a)
}

function isInRange(version: number, { min, max }: VersionRange): boolean {
  return version >= min && version <= max
}

export function areBytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index])
}

/** Returns whether a member name is non-empty and at most 253 bytes long in UTF-8, its wire encoding. */
export function isValidMemberName(name: string): boolean {
  return name !== '' && name.length <= MAX_MEMBER_NAME_BYTES && Buffer.byteLength(name) <= MAX_MEMBER_NAME_BYTES
}
