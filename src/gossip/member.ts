// SPDX-License-Identifier: Apache-2.0
/** A member of the ring, and the rules for its fields. */
import { formatIp, parseIp } from '../lib/ip.ts'
import { fromIpv6, ipBytes, readIp } from '../lib/ip-bytes.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import type { Alive, RemoteState } from './messages.ts'

export type MemberState = RemoteState['state']

export type Member = {
  readonly name: string
  /** 4 or 16 bytes, as the member sent them. */
  address: Uint8Array
  port: number
  meta: Uint8Array
  versions: Uint8Array
  state: MemberState
  incarnation: number
  /** The start of this state, in monotonic milliseconds. */
  sinceMs: number
  /** When it last answered a probe, by any way, in monotonic milliseconds. */
  answeredMs?: number | undefined
  /** Unset while it answers pings by UDP. */
  detour?: Detour | undefined
}

/**
 * How a member is known to live that answers no ping by UDP. `tcp`: it answers by TCP. `relay`: it answers only the pings
 * that another member sends for us. `watch`: it answers only the faster check, so no news passes.
 */
export type Detour = Readonly<{ way: 'tcp' | 'watch' }> | Readonly<{ way: 'relay'; by: string }>

/** A member for other parts of the program. */
export type MemberView = Readonly<Omit<Member, 'address' | 'versions'> & { address: string }>

/** The limit for a DNS name, and so for the name of a Node. */
export const LONGEST_NAME_BYTES = 253
export const LONGEST_META_BYTES = 512
/** Incarnations are 32 bits on the wire. */
export const LAST_INCARNATION = 0xffff_ffff

/**
 * Protocol: 1 to 5, speaking 2; delegate: 0. These are memberlist's defaults, which MetalLB uses. memberlist accepts no
 * member whose delegate version the others do not support.
 */
export const MEMBERLIST_VERSIONS = Uint8Array.of(1, 5, 2, 0, 0, 0)

const ANY = /^(?:0\.0\.0\.0|::)$/

/** Texts by bytes, since each change of one member is followed by a look at all of them. */
const texts = new WeakMap<Uint8Array, string>()

export function viewOf(member: Member): MemberView {
  const { name, port, meta, state, incarnation, sinceMs, answeredMs, detour } = member
  let address = texts.get(member.address)
  if (address === undefined) texts.set(member.address, (address = addressText(member.address)))
  return { name, address, port, meta, state, incarnation, sinceMs, answeredMs, detour }
}

/** The entry of the member in a push/pull. */
export function stateOf({ name, address, port, meta, versions, incarnation, state }: Member): RemoteState {
  return { name, address, port, meta, versions, incarnation, state }
}

export function aliveOf({ name, address, port, meta, versions, incarnation }: Member): Alive {
  return { type: 'alive', incarnation, node: name, address, port, meta, versions }
}

export function socketOf({ address, port }: Pick<Member, 'address' | 'port'>): SocketAddress {
  return { address: addressText(address), port }
}

/** The canonical text of 4 or 16 bytes; '' for any other length. */
export function addressText(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join('.')
  if (bytes.length !== 16) return ''
  // Go sometimes keeps IPv4 addresses in 16 bytes.
  return formatIp(fromIpv6(readIp(bytes, 'ipv6')))
}

/** The 4 or 16 bytes of an address; undefined: invalid, or 0.0.0.0 or ::, which cannot be sent to. */
export function addressBytes(text: string): Uint8Array | undefined {
  const ip = parseIp(text)
  if (!ip || ANY.test(text)) return undefined
  return ipBytes(ip)
}

/** Whether one host can have the address. To 0.0.0.0, ::, multicast or broadcast we would send many, or ourselves. */
export function isUsableAddress(bytes: Uint8Array): boolean {
  const text = addressText(bytes)
  if (text === '' || ANY.test(text)) return false
  const first = text.includes(':') ? bytes[0] : Number(text.split('.')[0])
  return text.includes(':') ? first !== 0xff : (first ?? 0) > 0 && (first ?? 0) < 224
}

export function isDeadOrLeft({ state }: Pick<Member, 'state'>): boolean {
  return state === 'dead' || state === 'left'
}

/** The highest protocol version that the member supports; 0: unknown. */
export function protocolMax({ versions }: Pick<Member, 'versions'>): number {
  return versions[1] ?? 0
}

/**
 * Whether each side speaks a version that the other supports. Members without versions are old, and accepted.
 * memberlist refuses a whole exchange because of one incompatible member. Here only that member stays out, so that it
 * cannot harm the others.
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

/** Checks also the length in UTF-8, which counts on the wire. */
export function isUsableName(name: string): boolean {
  return name !== '' && name.length <= LONGEST_NAME_BYTES && Buffer.byteLength(name) <= LONGEST_NAME_BYTES
}
