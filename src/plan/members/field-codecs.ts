// SPDX-License-Identifier: Apache-2.0
/** Encodes and decodes the values of the fields in node-meta.ts. Each codec states its wire format. */
import { UNUSABLE_INTERFACE_REASONS, type UnusableInterface } from '../../lib/unusable-interface.ts'
import { ADDRESS_BITS } from '../../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes } from '../../net/ip-bytes.ts'
import { decodeHex, encodeHex, formatMac, parseMac } from '../../net/mac-and-hex.ts'
import { type Cidr, maskIp } from '../../net/prefix.ts'
import type { NestedNetwork } from '../node-subnet-index.ts'
import { decodeForwardingMetadata, encodeForwardingMetadata, type ForwardingMetadata } from './forwarding-metadata.ts'
import {
  decodeHealthCheckResults,
  encodeHealthCheckResults,
  type HealthCheckResults,
  selectHealthChecksThatFit,
} from './health-check-codec.ts'

export type Codec<Value> = Readonly<{
  /** Returns the entries of a value. The caller drops those at the end that exceed `maxBytes`. */
  encode(value: NonNullable<Value>, maxBytes: number): readonly (readonly number[])[]
  /** Decodes untrusted bytes, which are empty if the field is missing. It never throws. */
  decode(bytes: Uint8Array): Value
}>

/**
 * State of a speaker that runs with --l2-failback, which controls when Layer 2 addresses return to a recovered node.
 * `epoch` orders the speakers by when they rejoined (higher is later). `holdDown` is true until the speaker has taken
 * its addresses back.
 */
export type FailbackState = Readonly<{ epoch: number; holdDown: boolean }>

/** The reasons why a node ranks last for all Services (plan/last-resort.ts). */
export type LastResortState = Readonly<{
  /** Whether the Node has had Ready=False ever since the speaker started. */
  isNotReady: boolean
  /** Whether it is a control-plane node with the exclude label, and --ignore-exclude-lb is unset. */
  hasExcludeLabel: boolean
}>

/** Maximum number of metadata bytes for networks: 16 IPv4 /24 prefixes, or 7 IPv6 /64 prefixes. */
export const MAX_NETWORK_BYTES = 64
export const MAC_BYTES = 6
export const SESSION_ID_BYTES = 4
const FAILBACK_BYTES = 5
const MAX_VERSION_BYTES = 64
const FLAG_NOT_READY = 1
const FLAG_EXCLUDE_LABEL = 2
/** The first byte of a network: a flag, and the prefix length in the bits below it. */
const FLAG_IPV6 = 0x80
const PREFIX_LENGTH_MASK = 0x7f
/** The first byte of an unusable interface: two flags, and the index of the reason in the bits below them. */
const FLAG_NDP = 0x80
const FLAG_NODE_WIDE = 0x40
const REASON_INDEX_MASK = 0x3f
/** An unusable interface is described by its own name, its master's and its replacement's. */
const NAMES_PER_UNUSABLE_INTERFACE = 3

/** An empty set shared by the members that list no names, which is most of them. */
const NO_NAMES: ReadonlySet<string> = new Set()

/** Makes a value optional. It is absent if its field is missing or shorter than `minBytes`. */
export function makeOptional<Value>(codec: Codec<Value>, minBytes = 1): Codec<Value | undefined> {
  return { ...codec, decode: (bytes) => (bytes.length < minBytes ? undefined : codec.decode(bytes)) }
}

/** Returns the codec of one bit in a byte of flags. */
export function createBitCodec(mask: number): Codec<boolean> {
  return { encode: (isSet) => [[isSet ? mask : 0]], decode: ([flags = 0]) => (flags & mask) !== 0 }
}

/** Returns the codec of a flag that is absent unless it is set. */
export function createMarkerCodec(mask = 1): Codec<boolean | undefined> {
  return { encode: (isSet) => (isSet ? [[mask]] : []), decode: ([flags = 0]) => (flags & mask) !== 0 || undefined }
}

/** Returns the codec of a number in network byte order. Zero is not sent. */
export function createUintCodec(length: number): Codec<number> {
  return {
    encode: (value) => (value > 0 ? [encodeUint(value, length)] : []),
    decode: (bytes) => decodeUint(bytes, length),
  }
}

/** u16, which is sent even if it is zero. */
export const PORT: Codec<number> = { ...createUintCodec(2), encode: (port) => [encodeUint(port, 2)] }

/** u48 milliseconds since the Unix epoch. */
export const TIME = makeOptional(createUintCodec(6), 6)

/** Any bytes, as hexadecimal digits. */
export const HEX: Codec<string> = { encode: (hex) => [[...decodeHex(hex)]], decode: encodeHex }

/** Text. Characters that no version contains are removed. */
export const VERSION_TEXT: Codec<string> = {
  encode: (text) => [[...new TextEncoder().encode(text).subarray(0, MAX_VERSION_BYTES)]],
  decode: (bytes) => decodeText(bytes).replaceAll(/[^\w.+-]/g, ''),
}

/** Text: names, each followed by 00. */
export const NAMES: Codec<ReadonlySet<string>> = {
  encode: (names) => [...names].toSorted().map((name) => [...new TextEncoder().encode(name), 0]),
  decode(bytes) {
    if (bytes.length === 0) return NO_NAMES
    const names = decodeText(bytes).split('\0')
    return new Set(names.filter((name) => name !== ''))
  },
}

/** Six bytes each. */
export const MACS: Codec<readonly string[]> = {
  encode: (macs) => macs.map((mac) => [...(parseMac(mac) ?? [])]),
  decode: (bytes) => splitIntoChunks(bytes, MAC_BYTES).map(formatMac),
}

/** u32 each, from `computeSessionId` in plan/last-routes.ts. */
export const SESSION_IDS: Codec<ReadonlySet<number> | undefined> = {
  encode: (ids) => [...ids].map((id) => encodeUint(id, SESSION_ID_BYTES)),
  decode: (bytes) => new Set(splitIntoChunks(bytes, SESSION_ID_BYTES).map((id) => decodeUint(id, SESSION_ID_BYTES))),
}

/**
 * u8 1 · u8 version, which is omitted if it is 1. Without the first byte, speakers of version 0.1.0 would hold one
 * election for each Service on a shared address.
 */
export const ELECTION_VERSION_NUMBER = makeOptional<number>({
  encode: (version) => [version === 1 ? [1] : [1, version]],
  decode: ([, version = 1]) => Math.max(version, 1),
})

/** u8 1 during hold-down · u32 epoch. */
export const FAILBACK = makeOptional<FailbackState>(
  {
    encode: ({ holdDown, epoch }) => [[holdDown ? 1 : 0, ...encodeUint(epoch, 4)]],
    decode: (bytes) => ({ holdDown: bytes[0] === 1, epoch: decodeUint(bytes.subarray(1), 4) }),
  },
  FAILBACK_BYTES,
)

/** u8: 1 not ready · 2 control-plane node with the exclude label. */
export const LAST_RESORT = makeOptional<LastResortState>({
  encode: ({ isNotReady, hasExcludeLabel }) => [
    [(isNotReady ? FLAG_NOT_READY : 0) | (hasExcludeLabel ? FLAG_EXCLUDE_LABEL : 0)],
  ],
  decode: ([flags = 0]) => ({
    isNotReady: (flags & FLAG_NOT_READY) !== 0,
    hasExcludeLabel: (flags & FLAG_EXCLUDE_LABEL) !== 0,
  }),
})

/** Each: u8 prefix length, plus 128 for IPv6 · the bytes that the prefix covers. */
export const NETWORKS: Codec<readonly Cidr[]> = {
  encode: (networks) => networks.map(encodeNetwork),
  decode: (bytes) => decodeNetworks(bytes.subarray(0, MAX_NETWORK_BYTES)),
}

/** Each: the inner network · the outer network, both as in `NETWORKS`. */
export const NESTED_NETWORKS = makeOptional<readonly NestedNetwork[]>({
  encode: (nested) => nested.map(({ inner, outer }) => [...encodeNetwork(inner), ...encodeNetwork(outer)]),
  decode(bytes) {
    const networks = NETWORKS.decode(bytes)
    return networks.flatMap((outer, at) => {
      const inner = networks[at - 1]
      return inner && at % 2 === 1 ? { inner, outer } : []
    })
  },
})

/**
 * Each: u8 index in `UNUSABLE_INTERFACE_REASONS`, plus 128 for NDP, plus 64 if no interface is usable · the names of the
 * interface, its master and its replacement, each followed by 00.
 */
export const UNUSABLE_INTERFACES = makeOptional<readonly UnusableInterface[]>({
  encode: (interfaces) => interfaces.map(encodeUnusable),
  decode: decodeUnusable,
})

/** As in forwarding-metadata.ts. */
export const FORWARDING = makeOptional<ForwardingMetadata>({
  encode: encodeForwardingMetadata,
  decode: decodeForwardingMetadata,
})

/** As in health-check-codec.ts. The results are compressed together, so they form one entry. */
export const HEALTH_CHECKS: Codec<HealthCheckResults> = {
  encode(results, maxBytes) {
    const included = selectHealthChecksThatFit([...results.keys()], maxBytes)
    return [encodeHealthCheckResults(new Map(included.map((check) => [check, results.get(check) ?? 'pending'])))]
  },
  decode: decodeHealthCheckResults,
}

function encodeUnusable({ protocol, name, reason, master, replacement, isNodeWide }: UnusableInterface): number[] {
  const reasonIndex = UNUSABLE_INTERFACE_REASONS.indexOf(reason)
  const head = reasonIndex | (protocol === 'ndp' ? FLAG_NDP : 0) | (isNodeWide ? FLAG_NODE_WIDE : 0)
  return [head, ...new TextEncoder().encode(`${name}\0${master}\0${replacement}\0`)]
}

/**
 * Decodes the unusable interfaces, stopping at the first truncated entry. An unknown reason from a later version still
 * marks the interface as unusable.
 */
function decodeUnusable(bytes: Uint8Array): UnusableInterface[] {
  const unusable: UnusableInterface[] = []
  let offset = 0
  while (offset < bytes.length) {
    const head = bytes[offset] ?? 0
    offset++

    // Each name ends with a zero byte. The names are untrusted, so control characters are removed.
    const names: string[] = []
    while (names.length < NAMES_PER_UNUSABLE_INTERFACE) {
      const end = bytes.indexOf(0, offset)
      if (end === -1) return unusable

      const text = decodeText(bytes.subarray(offset, end))
      names.push(text.replaceAll(/\p{Cc}/gu, ''))
      offset = end + 1
    }

    const [name = '', master = '', replacement = ''] = names
    const reason = UNUSABLE_INTERFACE_REASONS[head & REASON_INDEX_MASK] ?? 'socketFailed'
    const protocol = head & FLAG_NDP ? 'ndp' : 'arp'
    unusable.push({ protocol, name, reason, master, replacement, isNodeWide: (head & FLAG_NODE_WIDE) !== 0 })
  }
  return unusable
}

function encodeNetwork({ family, first, prefixBits }: Cidr): number[] {
  const bytes = encodeIpToBytes({ family, bits: first }).subarray(0, Math.ceil(prefixBits / 8))
  return [prefixBits + (family === 'ipv6' ? FLAG_IPV6 : 0), ...bytes]
}

/** Decodes the networks, stopping at the first entry that is truncated or has an invalid prefix length. */
function decodeNetworks(bytes: Uint8Array): Cidr[] {
  const networks: Cidr[] = []
  let offset = 0
  while (offset < bytes.length) {
    const head = bytes[offset] ?? 0
    offset++

    const family = head & FLAG_IPV6 ? 'ipv6' : 'ipv4'
    const prefixBits = head & PREFIX_LENGTH_MASK
    const end = offset + Math.ceil(prefixBits / 8)

    // Speakers never publish host prefixes (/32, /128) as networks, so the full address length is invalid too.
    const isValidLength = prefixBits < ADDRESS_BITS[family]
    const isTruncated = end > bytes.length
    if (!isValidLength || isTruncated) break

    // Only the bytes that the prefix covers are encoded. The rest of the address is zero.
    const padded = new Uint8Array(16)
    padded.set(bytes.subarray(offset, end))
    const address = decodeIpFromBytes(padded, family)
    networks.push({ family, first: maskIp(address, prefixBits).bits, prefixBits })
    offset = end
  }
  return networks
}

/** Splits bytes into chunks of `size` bytes, and drops an incomplete last chunk. */
function splitIntoChunks(bytes: Uint8Array, size: number): Uint8Array[] {
  const count = Math.floor(bytes.length / size)
  return Array.from({ length: count }, (_, index) => bytes.subarray(index * size, (index + 1) * size))
}

/** Encodes the lowest `length` bytes of a number in network byte order. */
export function encodeUint(value: number, length: number): number[] {
  const bytes = Buffer.alloc(length)
  bytes.writeUIntBE(value % 256 ** length, 0, length)
  return [...bytes]
}

/** Decodes the number in the first `length` bytes. Returns 0 if there are fewer. */
export function decodeUint(bytes: Uint8Array, length: number): number {
  return bytes.length < length ? 0 : Buffer.from(bytes.buffer, bytes.byteOffset).readUIntBE(0, length)
}

function decodeText(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes)
}
