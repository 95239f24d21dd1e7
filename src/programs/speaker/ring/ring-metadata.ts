// SPDX-License-Identifier: Apache-2.0
/**
 * What our speakers tell all others with their membership, in memberlist's 512 bytes of metadata. A member without it,
 * such as MetalLB's speaker, counts as having everything.
 *
 *   4d 62 01                        "Mb", version 1
 *   u8 kind · u16 length · value    any number of them; unknown kinds are skipped
 *
 *   1 flags     u8: 1 announces (otherwise it is still starting) · 4 mute on Layer 2 · 8 drained ·
 *               16 no BGP session · 64 its node has the rules that find connections
 *   2 version   text
 *   3 watch     u16 port on which it is watched
 *   4 gates     states of health gates, as in gate-states.ts
 *   5 lacking   interfaces that advertisements name and it does not have: text, each followed by 00
 *   6 macs      6 bytes each
 *   8 start     8 random bytes, new for each process
 *   9 mtu       u16 size of the largest packet on the link of the ring
 *  10 unplugged interfaces that advertisements name and that have no carrier: as `lacking`
 *  11 networks  each: u8 length of the prefix, plus 128 for IPv6 · the bytes that this length covers
 *  13 seniority u8 1 if it waits · u32 its turn; only with --l2-failback
 *  20 unusable  each: u8 index in UNUSABLE_REASONS, plus 128 for NDP, plus 64 if no interface is usable ·
 *               the names of the interface, its master and its replacement, each followed by 00
 *  21 prefersReady u8 1; absent with --prefer-ready-endpoints=false
 *  24 forwarding as in forwarding-metadata.ts; only with --connections=find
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

/** memberlist's limit (MetaMaxSize). */
export const METADATA_BYTES = 512
/** Part of these for the gates, which tenants ask for; the rest is for the node itself. */
export const GATE_BYTES = 384
/** Part of the rest for networks: 16 of IPv4 with 24 bits, or 7 of IPv6 with 64 bits. */
const NETWORK_BYTES = 64
/** Gates leave room for this many MAC addresses, by which a node without its memberlist link recognises its peers. */
const MIN_MACS = 4

export type Metadata = Readonly<{
  /** The speaker has planned everything, and answers for its addresses. */
  announces: boolean
  /** It cannot answer for any address on Layer 2. */
  mute: boolean
  /** Others answer for its addresses, as far as they can. */
  drained: boolean
  /** It has BGP peers, and a session with none of them. */
  unheard: boolean
  /** Its node has the rules that pass on a packet of an unknown connection. */
  finds?: boolean
  /** How other nodes can forward connections to its node; absent if it does not forward, or has not read its Node yet. */
  forwarding?: ForwardingMetadata
  version: string
  /** 0: it is not watched. */
  watchPort: number
  /** 16 hexadecimal digits, new for each process. Only readers of the ring's messages know them. */
  start: string
  /** The most important ones first. */
  gates: GateStates
  /** Names of interfaces. */
  lacking: ReadonlySet<string>
  /** Names of interfaces without a carrier. */
  unplugged: ReadonlySet<string>
  /** The interfaces that advertisements ask of the node, and on which its responder cannot answer; absent: none. */
  unusable?: readonly UnusableInterface[]
  /** The networks in which the node has an address, on an interface with a carrier; none has the full length. */
  networks: readonly Cidr[]
  macs: readonly string[]
  /** In bytes; 0: unknown. */
  mtu: number
  /** Absent: it runs without --l2-failback. */
  seniority?: Seniority
  /** Its election puts ready endpoints before terminating ones (--prefer-ready-endpoints). */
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
 * At most METADATA_BYTES. What does not fit is left out, from the end of each list, MAC addresses first. Nothing is
 * known of a gate that is left out, and an interface that is left out counts as present and working, and the node has no
 * address in a network that is left out.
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

/** Results by bytes, since each change of one member is followed by a look at all of them. */
const read = new WeakMap<Uint8Array, Metadata | null>()

/** Null for anything but the metadata of one of our speakers; `bytes` may come from anybody. */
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

/** Most members name none, and share one set. */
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

/** Ends at the first entry that is cut off. A reason of a later version still makes the interface unusable. */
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

/** Ends at the first network that is cut off or has an impossible length. */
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

/** Complete chunks only. */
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
