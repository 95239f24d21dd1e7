// SPDX-License-Identifier: Apache-2.0
/** Defines the record of a memberlist member, with conversions and validation for its fields. */
import { formatIp, parseIp } from '../lib/ip.ts'
import { fromIpv6, ipBytes, readIp } from '../lib/ip-bytes.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import type { Alive, RemoteState } from './messages.ts'

export type MemberState = RemoteState['state']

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
  answeredMs?: number | undefined
  /** The fallback path over which the member is reachable. Unset while it acks direct UDP pings. */
  detour?: Detour | undefined
}

/**
 * The path over which a member is known to be alive although it does not ack direct UDP pings. `tcp`: it acks TCP
 * pings. `relay`: it acks only indirect pings sent through the member `by`. `watch`: only its BFD session is up, so no
 * gossip reaches it.
 */
export type Detour = Readonly<{ way: 'tcp' | 'watch' }> | Readonly<{ way: 'relay'; by: string }>

/** Read-only snapshot of a memberlist member for other components, with the address as text. */
export type MemberView = Readonly<Omit<Member, 'address' | 'versions'> & { address: string }>

/** Maximum length of a member name in bytes. This is the limit for DNS names, and therefore for Node names. */
export const LONGEST_NAME_BYTES = 253
/** Maximum size of a member's metadata in bytes, as in memberlist. */
export const LONGEST_META_BYTES = 512
/** Highest incarnation number, which is a 32-bit field on the wire. */
export const LAST_INCARNATION = 0xffff_ffff

/**
 * The version numbers that this member advertises: protocol 1 to 5 with 2 in use, and delegate version 0. These are
 * memberlist's defaults, which MetalLB uses. memberlist rejects a member whose delegate version the others do not
 * support.
 */
export const MEMBERLIST_VERSIONS = Uint8Array.of(1, 5, 2, 0, 0, 0)

const ANY = /^(?:0\.0\.0\.0|::)$/

/** Caches formatted addresses, because every change to one member causes all members to be listed. */
const texts = new WeakMap<Uint8Array, string>()

export function viewOf(member: Member): MemberView {
  const { name, port, meta, state, incarnation, sinceMs, answeredMs, detour } = member
  let address = texts.get(member.address)
  if (address === undefined) texts.set(member.address, (address = addressText(member.address)))
  return { name, address, port, meta, state, incarnation, sinceMs, answeredMs, detour }
}

/** Converts a member to its entry in a push/pull message. */
export function stateOf({ name, address, port, meta, versions, incarnation, state }: Member): RemoteState {
  return { name, address, port, meta, versions, incarnation, state }
}

/** Builds the `alive` message that describes a member. */
export function aliveOf({ name, address, port, meta, versions, incarnation }: Member): Alive {
  return { type: 'alive', incarnation, node: name, address, port, meta, versions }
}

export function socketOf({ address, port }: Pick<Member, 'address' | 'port'>): SocketAddress {
  return { address: addressText(address), port }
}

/** Formats a 4-byte or 16-byte IP address in canonical form. Returns '' for any other length. */
export function addressText(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join('.')
  if (bytes.length !== 16) return ''
  // Go sometimes stores IPv4 addresses in 16 bytes.
  return formatIp(fromIpv6(readIp(bytes, 'ipv6')))
}

/**
 * Parses an IP address into 4 or 16 bytes. Returns undefined for invalid text, and for 0.0.0.0 and ::, which cannot be
 * sent to.
 */
export function addressBytes(text: string): Uint8Array | undefined {
  const ip = parseIp(text)
  if (!ip || ANY.test(text)) return undefined
  return ipBytes(ip)
}

/**
 * Returns whether the address can belong to a single host. Packets to 0.0.0.0, ::, multicast or broadcast addresses
 * would reach many hosts, or this one.
 */
export function isUsableAddress(bytes: Uint8Array): boolean {
  const text = addressText(bytes)
  if (text === '' || ANY.test(text)) return false
  const first = text.includes(':') ? bytes[0] : Number(text.split('.')[0])
  return text.includes(':') ? first !== 0xff : (first ?? 0) > 0 && (first ?? 0) < 224
}

export function isDeadOrLeft({ state }: Pick<Member, 'state'>): boolean {
  return state === 'dead' || state === 'left'
}

/** Returns the highest memberlist protocol version that a member supports, or 0 if unknown. */
export function protocolMax({ versions }: Pick<Member, 'versions'>): number {
  return versions[1] ?? 0
}

/**
 * Returns whether each of two members uses protocol and delegate versions that the other supports. Old members that
 * send no versions are accepted. memberlist fails a whole push/pull because of one incompatible member. Here only that
 * member is excluded, so that it cannot affect the others.
 */
export function canSpeak(theirs: Uint8Array, ours: Uint8Array): boolean {
  if (theirs.length === 0) return true
  if (theirs.length < 6) return false
  const [low = 0, high = 0, spoken = 0, delegateLow = 0, delegateHigh = 0, delegateSpoken = 0] = theirs
  const [ourLow = 0, ourHigh = 0, ourSpoken = 0, ourDelegateLow = 0, ourDelegateHigh = 0, ourDelegateSpoken = 0] = ours
  if (low === 0 || high === 0 || low > high) return false
  const protocol = within(spoken, ourLow, ourHigh) && within(ourSpoken, low, high)
  const delegate =
    within(delegateSpoken, ourDelegateLow, ourDelegateHigh) && within(ourDelegateSpoken, delegateLow, delegateHigh)
  return protocol && delegate
}

function within(value: number, from: number, to: number): boolean {
  return value >= from && value <= to
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index])
}

/** Returns whether a member name is non-empty and at most 253 bytes long in UTF-8, its wire encoding. */
export function isUsableName(name: string): boolean {
  return name !== '' && name.length <= LONGEST_NAME_BYTES && Buffer.byteLength(name) <= LONGEST_NAME_BYTES
}
