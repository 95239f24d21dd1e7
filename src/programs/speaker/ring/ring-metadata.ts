// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes the state that each speaker publishes to its peers in memberlist's 512 bytes of node metadata. A member
 * without this metadata, such as MetalLB's speaker, is assumed to have every interface and network and to pass every
 * health check.
 *
 *   4d 62 01                        "Mb", version 1
 *   u8 type · u16 length · value    any number of fields; unknown types are skipped
 *
 *   1 flags               u8: 1 announcing (otherwise still starting) · 4 Layer 2 disabled · 8 drained ·
 *                         16 no BGP session · 64 the node has the connection forwarding rules
 *   2 version             text
 *   3 bfdPort             u16 port of the BFD failure detector
 *   4 healthChecks        health check results, as in gate-states.ts
 *   5 missingInterfaces   advertised interfaces that do not exist: names, each followed by 00
 *   6 macs                6 bytes each
 *   8 instanceId          8 random bytes, new for each process
 *   9 mtu                 u16 MTU of the memberlist's link
 *  10 noCarrierInterfaces advertised interfaces without a carrier, encoded like field 5
 *  11 networks each: u8 prefix length, plus 128 for IPv6 · the bytes that the prefix covers
 *  13 failback u8 1 during hold-down · u32 epoch; only with --l2-failback
 *  20 unusable each: u8 index in UNUSABLE_REASONS, plus 128 for NDP, plus 64 if no interface is usable ·
 *                         the names of the interface, its master and its replacement, each followed by 00
 *  21 prefersReady u8 1; absent with --prefer-ready-endpoints=false
 *  24 forwarding as in forwarding-metadata.ts; only with connection forwarding enabled
 */
import { formatMac, fromHex, parseMac, toHex } from '../../../lib/bytes.ts'
import { WIDTH } from '../../../lib/ip.ts'
import { ipBytes, readIp } from '../../../lib/ip-bytes.ts'
import { type Cidr, mask } from '../../../lib/prefix.ts'
import { UNUSABLE_REASONS, type UnusableInterface } from '../../../lib/unusable-interface.ts'
import type { Seniority } from '../../../plan/world.ts'
import {
  decodeForwardingMetadata,
  encodeForwardingMetadata,
  type ForwardingMetadata,
  MAX_FORWARDING_BYTES,
} from './forwarding-metadata.ts'
import { decodeGates, encodeGates, type GateStates, gatesThatFit } from './gate-states.ts'

/** Maximum size of a member's metadata in bytes (memberlist's MetaMaxSize). */
export const METADATA_BYTES = 512
/**
 * Maximum number of metadata bytes for the results of health checks, which tenants request. The rest is reserved for
 * the node's state.
 */
export const GATE_BYTES = 384
/** Maximum number of metadata bytes for networks: 16 IPv4 /24 prefixes, or 7 IPv6 /64 prefixes. */
const NETWORK_BYTES = 64
/**
 * Number of MAC addresses for which health checks must leave space. A node whose memberlist link is down recognizes its
 * peers by them.
 */
const MIN_MACS = 4

export type Metadata = Readonly<{
  /** Whether the speaker has planned all Services and replies for its addresses. */
  announces: boolean
  /** Whether the speaker is unable to reply to ARP/NDP for any address. */
  mute: boolean
  /** Whether the node is drained, so that peers announce its addresses where they can. */
  drained: boolean
  /** Whether the node has BGP peers but no established session with any of them. */
  unheard: boolean
  /** Whether the node has the rules that forward packets of unknown connections. */
  finds?: boolean
  /**
   * How other nodes can forward connections to this node. It is absent if the speaker does not forward, or has not read
   * its Node yet.
   */
  forwarding?: ForwardingMetadata
  version: string
  /** UDP port of the speaker's BFD failure detector, or 0 if it is disabled. */
  watchPort: number
  /**
   * Random ID of the speaker process, as 16 hexadecimal digits. It is known only to those who can read the gossip
   * messages.
   */
  start: string
  /** Health check results, in descending order of priority. */
  gates: GateStates
  /** Names of advertised interfaces that do not exist on the node. */
  lacking: ReadonlySet<string>
  /** Names of advertised interfaces that have no carrier. */
  unplugged: ReadonlySet<string>
  /**
   * Interfaces that advertisements require on the node and on which its responder cannot reply. It is absent if there
   * are none.
   */
  unusable?: readonly UnusableInterface[]
  /**
   * Networks in which the node has an address on an interface with a carrier. Host prefixes (/32, /128) are excluded.
   */
  networks: readonly Cidr[]
  macs: readonly string[]
  /** MTU of the memberlist's link in bytes, or 0 if it is unknown. */
  mtu: number
  /** The node's failback state. It is absent if the speaker runs without --l2-failback. */
  seniority?: Seniority
  /** Whether the speaker's election ranks ready endpoints above terminating ones (--prefer-ready-endpoints). */
  prefersReady?: boolean
}>

const HEAD = [0x4d, 0x62, 1]
const KINDS = {
  flags: 1,
  version: 2,
  watch: 3,
  gates: 4,
  lacking: 5,
  macs: 6,
  start: 8,
  mtu: 9,
  unplugged: 10,
  networks: 11,
  seniority: 13,
  unusable: 20,
  prefersReady: 21,
  forwarding: 24,
} as const
const ANNOUNCES = 1
const MUTE = 4
const DRAINED = 8
const UNHEARD = 16
const FINDS = 64
const IPV6 = 128
const NODE_WIDE = 64

/**
 * Encodes a speaker's memberlist metadata into at most 512 bytes. Entries that do not fit are dropped from the end of
 * each list, MAC addresses first. Peers treat a dropped health check as pending, a dropped interface as present and
 * working, and a dropped network as one in which the node has no address.
 */
export function encodeMetadata(metadata: Metadata): Uint8Array {
  const { announces, mute, drained, unheard, version, watchPort, start, gates, lacking, macs, mtu } = metadata
  const { unplugged, networks, seniority } = metadata
  const flags = (announces ? ANNOUNCES : 0) | (mute ? MUTE : 0) | (drained ? DRAINED : 0) | (unheard ? UNHEARD : 0)
  const out = [...HEAD]
  const put = (kind: number, values: Iterable<readonly number[]>, mostBytes = METADATA_BYTES) => {
    const room = Math.min(mostBytes, METADATA_BYTES - out.length - 3)
    const value: number[] = []
    for (const each of values) {
      if (value.length + each.length > room) break
      value.push(...each)
    }
    if (value.length > 0) out.push(kind, value.length >> 8, value.length & 0xff, ...value)
  }
  put(KINDS.flags, [[flags | (metadata.finds ? FINDS : 0)]])
  put(KINDS.version, [[...new TextEncoder().encode(version).subarray(0, 64)]])
  put(KINDS.watch, [[watchPort >> 8, watchPort & 0xff]])
  put(KINDS.start, [[...fromHex(start)]])
  if (mtu > 0) put(KINDS.mtu, [[(mtu >> 8) & 0xff, mtu & 0xff]])
  if (seniority) put(KINDS.seniority, [encodeSeniority(seniority)])
  if (metadata.prefersReady) put(KINDS.prefersReady, [[1]])
  put(KINDS.networks, networks.map(encodeNetwork), NETWORK_BYTES)
  put(KINDS.unplugged, encodeNames(unplugged))
  put(KINDS.lacking, encodeNames(lacking))
  put(KINDS.unusable, (metadata.unusable ?? []).map(encodeUnusable))
  if (metadata.forwarding) put(KINDS.forwarding, encodeForwardingMetadata(metadata.forwarding), MAX_FORWARDING_BYTES)
  const macBytes = 3 + 6 * Math.min(macs.length, MIN_MACS)
  const room = Math.min(GATE_BYTES, METADATA_BYTES - out.length - 3 - macBytes)
  const told = gatesThatFit([...gates.keys()], room)
  put(KINDS.gates, [encodeGates(new Map(told.map((gate) => [gate, gates.get(gate) ?? 'pending'])))])
  put(
    KINDS.macs,
    macs.map((mac) => [...(parseMac(mac) ?? [])]),
  )
  return Uint8Array.from(out)
}

/** Decoded metadata by byte array. It is cached because each change of one member triggers a pass over all members. */
const read = new WeakMap<Uint8Array, Metadata | null>()

/**
 * Decodes a member's untrusted memberlist metadata. Returns null if it is malformed or was not written by a metallb-ts
 * speaker.
 */
export function decodeMetadata(bytes: Uint8Array): Metadata | null {
  const known = read.get(bytes)
  if (known !== undefined) return known
  const metadata = parse(bytes)
  read.set(bytes, metadata)
  return metadata
}

function parse(bytes: Uint8Array): Metadata | null {
  if (bytes.length > METADATA_BYTES || HEAD.some((byte, at) => bytes[at] !== byte)) return null
  const fields = new Map<number, Uint8Array>()
  for (let at = HEAD.length; at < bytes.length; ) {
    const end = at + 3 + word(bytes, at + 1)
    if (at + 3 > bytes.length || end > bytes.length) return null
    fields.set(bytes[at] ?? 0, bytes.subarray(at + 3, end))
    at = end
  }
  const field = (kind: keyof typeof KINDS) => fields.get(KINDS[kind]) ?? new Uint8Array()
  const flags = field('flags')[0] ?? 0
  return {
    announces: (flags & ANNOUNCES) !== 0,
    mute: (flags & MUTE) !== 0,
    drained: (flags & DRAINED) !== 0,
    unheard: (flags & UNHEARD) !== 0,
    ...((flags & FINDS) !== 0 && { finds: true }),
    ...(field('forwarding').length > 0 && { forwarding: decodeForwardingMetadata(field('forwarding')) }),
    version: text(field('version')).replaceAll(/[^\w.+-]/g, ''),
    watchPort: field('watch').length < 2 ? 0 : word(field('watch'), 0),
    start: toHex(field('start')),
    gates: decodeGates(field('gates')),
    lacking: decodeNames(field('lacking')),
    unplugged: decodeNames(field('unplugged')),
    ...(field('unusable').length > 0 && { unusable: decodeUnusable(field('unusable')) }),
    networks: decodeNetworks(field('networks').subarray(0, NETWORK_BYTES)),
    macs: chunks(field('macs'), 6).map(formatMac),
    mtu: field('mtu').length < 2 ? 0 : word(field('mtu'), 0),
    ...(field('seniority').length >= 5 && { seniority: decodeSeniority(field('seniority')) }),
    ...(field('prefersReady')[0] === 1 && { prefersReady: true }),
  }
}

function encodeSeniority({ waits, turn }: Seniority): number[] {
  return [Number(waits), ...[24, 16, 8, 0].map((shift) => (turn >>> shift) & 0xff)]
}

function decodeSeniority(bytes: Uint8Array): Seniority {
  return { waits: bytes[0] === 1, turn: word(bytes, 1) * 0x1_0000 + word(bytes, 3) }
}

function encodeNames(names: ReadonlySet<string>): number[][] {
  return [...names].toSorted().map((name) => [...new TextEncoder().encode(name), 0])
}

/** An empty set shared by the members that list no interfaces, which is most of them. */
const NO_NAMES: ReadonlySet<string> = new Set()

function decodeNames(bytes: Uint8Array): ReadonlySet<string> {
  if (bytes.length === 0) return NO_NAMES
  const names = text(bytes).split('\0')
  return new Set(names.filter((name) => name !== ''))
}

function encodeUnusable({ protocol, name, reason, master, replacement, isNodeWide }: UnusableInterface): number[] {
  const head = UNUSABLE_REASONS.indexOf(reason) | (protocol === 'ndp' ? IPV6 : 0) | (isNodeWide ? NODE_WIDE : 0)
  return [head, ...new TextEncoder().encode(`${name}\0${master}\0${replacement}\0`)]
}

/**
 * Decodes the unusable interfaces, stopping at the first truncated entry. An unknown reason from a later version still
 * marks the interface as unusable.
 */
function decodeUnusable(bytes: Uint8Array): UnusableInterface[] {
  const unusable: UnusableInterface[] = []
  for (let at = 0; at < bytes.length; ) {
    const head = bytes[at++] ?? 0
    const names: string[] = []
    while (names.length < 3) {
      const end = bytes.indexOf(0, at)
      if (end === -1) return unusable
      names.push(text(bytes.subarray(at, end)).replaceAll(/\p{Cc}/gu, ''))
      at = end + 1
    }
    const [name = '', master = '', replacement = ''] = names
    const reason = UNUSABLE_REASONS[head % NODE_WIDE] ?? 'socketFailed'
    const protocol = head < IPV6 ? 'arp' : 'ndp'
    unusable.push({ protocol, name, reason, master, replacement, isNodeWide: (head & NODE_WIDE) !== 0 })
  }
  return unusable
}

function encodeNetwork({ family, first, prefixBits }: Cidr): number[] {
  const bytes = ipBytes({ family, bits: first }).subarray(0, Math.ceil(prefixBits / 8))
  return [prefixBits + (family === 'ipv6' ? IPV6 : 0), ...bytes]
}

/** Decodes the networks, stopping at the first entry that is truncated or has an invalid prefix length. */
function decodeNetworks(bytes: Uint8Array): Cidr[] {
  const networks: Cidr[] = []
  for (let at = 0; at < bytes.length; ) {
    const head = bytes[at++] ?? 0
    const [family, prefixBits] = [head < IPV6 ? 'ipv4' : 'ipv6', head % IPV6] as const
    const end = at + Math.ceil(prefixBits / 8)
    if (prefixBits >= WIDTH[family] || end > bytes.length) break
    const whole = new Uint8Array(16)
    whole.set(bytes.subarray(at, end))
    networks.push({ family, first: mask(readIp(whole, family), prefixBits).bits, prefixBits })
    at = end
  }
  return networks
}

/** Splits bytes into chunks of `size` bytes, and drops an incomplete last chunk. */
function chunks(bytes: Uint8Array, size: number): Uint8Array[] {
  const count = Math.floor(bytes.length / size)
  return Array.from({ length: count }, (_, at) => bytes.subarray(at * size, (at + 1) * size))
}

function word(bytes: Uint8Array, at: number): number {
  return ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0)
}

function text(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes)
}
