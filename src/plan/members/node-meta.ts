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
 *   4 healthChecks        health check results, as in health-check-codec.ts
 *   5 missingInterfaces   advertised interfaces that do not exist: names, each followed by 00
 *   6 macs                6 bytes each
 *   8 instanceId          8 random bytes, new for each process
 *   9 mtu                 u16 MTU of the memberlist's link
 *  10 noCarrierInterfaces advertised interfaces without a carrier, encoded like field 5
 *  11 networks            each: u8 prefix length, plus 128 for IPv6 · the bytes that the prefix covers
 *  13 failback            u8 1 during hold-down · u32 epoch; only with --l2-failback
 *  20 unusable            each: u8 index in UNUSABLE_INTERFACE_REASONS, plus 128 for NDP,
 *                         plus 64 if no interface is usable ·
 *                         the names of the interface, its master and its replacement, each followed by 00
 *  21 prefersReady        u8 1; absent with --prefer-ready-endpoints=false
 *  24 forwarding          as in forwarding-metadata.ts; only with connection forwarding enabled
 *  25 lastResort          u8: 1 not ready · 2 control-plane node with the exclude label
 *  26 lostGateways        addresses as text, encoded like field 5
 *  27 flappingPools       names of pools, encoded like field 5
 *  28 reachableGateways   addresses as text, encoded like field 5
 *  29 bootDelayEnd        u48 milliseconds since the Unix epoch; only during the boot delay
 *  30 liveBgpSessions     u32 each, as in plan/last-routes.ts; empty if the speaker has no BGPPeer
 *  31 electsPerAddress    u8 1
 *  33 waitedBootTime      like field 29: the time of the boot; only if this speaker has ended a boot delay
 */

import { UNUSABLE_INTERFACE_REASONS, type UnusableInterface } from '../../lib/unusable-interface.ts'
import { VERSION } from '../../lib/version.ts'
import { ADDRESS_BITS } from '../../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes } from '../../net/ip-bytes.ts'
import { decodeHex, encodeHex, formatMac, parseMac } from '../../net/mac-and-hex.ts'
import { type Cidr, maskIp } from '../../net/prefix.ts'
import type { FailbackState, LastResortState } from '../planner-input.ts'
import {
  decodeForwardingMetadata,
  encodeForwardingMetadata,
  type ForwardingMetadata,
  MAX_FORWARDING_METADATA_BYTES,
} from './forwarding-metadata.ts'
import {
  decodeHealthCheckResults,
  encodeHealthCheckResults,
  type HealthCheckResults,
  selectHealthChecksThatFit,
} from './health-check-codec.ts'

/** Maximum size of a member's metadata in bytes (memberlist's MetaMaxSize). */
export const MAX_METADATA_BYTES = 512
/**
 * Maximum number of bytes of a speaker's memberlist metadata for the results of the health checks that tenants request.
 * The remaining bytes are reserved for the node's state.
 */
export const MAX_HEALTH_CHECK_METADATA_BYTES = 384
/** Maximum number of metadata bytes for networks: 16 IPv4 /24 prefixes, or 7 IPv6 /64 prefixes. */
const MAX_NETWORK_BYTES = 64
/** Maximum number of bytes for each of the lists of gateways and pools: about ten IPv4 gateways. */
const MAX_LAST_RESORT_LIST_BYTES = 128
/** Maximum number of live BGP sessions in the metadata. A session that carries both IP families counts twice. */
export const MAX_LIVE_BGP_SESSIONS = 32
/**
 * Number of MAC addresses for which health checks must leave space. A node whose memberlist link is down recognizes its
 * peers by them.
 */
const MIN_MACS = 4

export type SpeakerMetadata = Readonly<{
  /** Whether the speaker has planned all Services and replies for its addresses. */
  announces: boolean
  /** Whether the speaker is unable to reply to ARP/NDP for any address. */
  l2Disabled: boolean
  /** Whether the node is drained, so that peers announce its addresses where they can. */
  drained: boolean
  /** Whether the node has BGP peers but no established session with any of them. */
  noBgpSession: boolean
  /** The IDs of the BGP sessions that can send routes. If it is absent, `noBgpSession` applies to all of them. */
  liveBgpSessions?: ReadonlySet<number> | undefined
  /** Whether the node has the rules that forward packets of unknown connections. */
  forwardsConnections?: boolean
  /**
   * How other nodes can forward connections to this node. It is absent if the speaker does not forward, or has not read
   * its Node yet.
   */
  forwarding?: ForwardingMetadata
  version: string
  /** UDP port of the speaker's BFD failure detector, or 0 if it is disabled. */
  bfdPort: number
  /**
   * Random ID of the speaker process, as 16 hexadecimal digits. It is known only to those who can read the gossip
   * messages.
   */
  instanceId: string
  /** Health check results, in descending order of priority. */
  healthChecks: HealthCheckResults
  /** Names of advertised interfaces that do not exist on the node. */
  missingInterfaces: ReadonlySet<string>
  /** Names of advertised interfaces that have no carrier. */
  noCarrierInterfaces: ReadonlySet<string>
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
  failback?: FailbackState
  /** Whether the speaker's election ranks ready endpoints above terminating ones (--prefer-ready-endpoints). */
  prefersReady?: boolean
  /** Whether the speaker can hold one election for all Services that share an address. */
  electsPerAddress?: boolean
  /** Why the node ranks last, if at all. It is absent until the speaker has a configuration. */
  lastResort?: LastResortState
  /** Addresses of the gateways that answer the node's probes. It is absent if there are none. */
  reachableGateways?: ReadonlySet<string>
  /**
   * When the node's boot delay ends, by its own wall clock. It is absent outside that delay. Peers use the time only to
   * order the delays, so they agree on the order even if the clocks differ.
   */
  bootDelayEndMs?: number | undefined
  /** When the node booted, once this speaker has ended its boot delay. Only the speaker's successor reads it. */
  waitedBootTimeMs?: number
}>

/** Returns the metadata of a speaker that has just started, and knows nothing about its node yet. */
export function createInitialSpeakerMetadata({
  bfdPort,
  instanceId,
}: Pick<SpeakerMetadata, 'bfdPort' | 'instanceId'>): SpeakerMetadata {
  return {
    announces: false,
    l2Disabled: false,
    drained: false,
    noBgpSession: false,
    electsPerAddress: true,
    version: VERSION,
    bfdPort,
    instanceId,
    healthChecks: new Map(),
    missingInterfaces: new Set(),
    noCarrierInterfaces: new Set(),
    networks: [],
    macs: [],
    mtu: 0,
  }
}

const HEADER = [0x4d, 0x62, 1]
const FIELD_HEADER_BYTES = 3
const MAX_VERSION_BYTES = 64
const MAC_BYTES = 6
const FAILBACK_BYTES = 5
const TIME_BYTES = 6
const SESSION_ID_BYTES = 4
const FIELD_TYPES = {
  flags: 1,
  version: 2,
  bfdPort: 3,
  healthChecks: 4,
  missingInterfaces: 5,
  macs: 6,
  instanceId: 8,
  mtu: 9,
  noCarrierInterfaces: 10,
  networks: 11,
  failback: 13,
  unusable: 20,
  prefersReady: 21,
  forwarding: 24,
  lastResort: 25,
  lostGateways: 26,
  flappingPools: 27,
  reachableGateways: 28,
  bootDelayEnd: 29,
  liveBgpSessions: 30,
  electsPerAddress: 31,
  waitedBootTime: 33,
} as const
const FLAG_ANNOUNCES = 1
const FLAG_L2_DISABLED = 4
const FLAG_DRAINED = 8
const FLAG_NO_BGP_SESSION = 16
const FLAG_FORWARDS_CONNECTIONS = 64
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

/**
 * Encodes a speaker's memberlist metadata into at most 512 bytes. Entries that do not fit are dropped from the end of
 * each list, MAC addresses first. Peers treat a dropped health check as pending, a dropped interface as present and
 * working, a dropped BGP session as down, and a dropped network as one in which the node has no address.
 */
export function encodeSpeakerMetadata(metadata: SpeakerMetadata): Uint8Array {
  const { version, bfdPort, instanceId, healthChecks, missingInterfaces, macs, mtu } = metadata
  const { noCarrierInterfaces, networks, failback, lastResort, reachableGateways } = metadata
  const { bootDelayEndMs, waitedBootTimeMs } = metadata

  const out = [...HEADER]
  /** Appends a field with as many of the entries as fit. An empty field is omitted. */
  const appendField = (kind: number, entries: Iterable<readonly number[]>, maxBytes = MAX_METADATA_BYTES) => {
    const availableBytes = Math.min(maxBytes, MAX_METADATA_BYTES - out.length - FIELD_HEADER_BYTES)
    const value: number[] = []
    for (const entry of entries) {
      if (value.length + entry.length > availableBytes) break
      value.push(...entry)
    }
    if (value.length > 0) out.push(kind, ...encodeUint(value.length, 2), ...value)
  }

  // The small fields come first, so they always fit.
  appendField(FIELD_TYPES.flags, [[encodeFlags(metadata)]])
  appendField(FIELD_TYPES.version, [[...new TextEncoder().encode(version).subarray(0, MAX_VERSION_BYTES)]])
  appendField(FIELD_TYPES.bfdPort, [encodeUint(bfdPort, 2)])
  appendField(FIELD_TYPES.instanceId, [[...decodeHex(instanceId)]])
  if (mtu > 0) appendField(FIELD_TYPES.mtu, [encodeUint(mtu, 2)])
  if (failback) appendField(FIELD_TYPES.failback, [encodeFailbackState(failback)])
  if (metadata.prefersReady) appendField(FIELD_TYPES.prefersReady, [[1]])
  if (metadata.electsPerAddress) appendField(FIELD_TYPES.electsPerAddress, [[1]])
  if (lastResort) appendField(FIELD_TYPES.lastResort, [[encodeLastResortFlags(lastResort)]])
  if (bootDelayEndMs) appendField(FIELD_TYPES.bootDelayEnd, [encodeUint(bootDelayEndMs, TIME_BYTES)])
  if (waitedBootTimeMs) appendField(FIELD_TYPES.waitedBootTime, [encodeUint(waitedBootTimeMs, TIME_BYTES)])

  appendField(FIELD_TYPES.networks, networks.map(encodeNetwork), MAX_NETWORK_BYTES)
  appendField(
    FIELD_TYPES.liveBgpSessions,
    [...(metadata.liveBgpSessions ?? [])].map((id) => encodeUint(id, SESSION_ID_BYTES)),
    MAX_LIVE_BGP_SESSIONS * SESSION_ID_BYTES,
  )
  if (metadata.liveBgpSessions?.size === 0) out.push(FIELD_TYPES.liveBgpSessions, ...encodeUint(0, 2))
  appendField(FIELD_TYPES.noCarrierInterfaces, encodeNames(noCarrierInterfaces))
  appendField(FIELD_TYPES.missingInterfaces, encodeNames(missingInterfaces))
  appendField(FIELD_TYPES.unusable, (metadata.unusable ?? []).map(encodeUnusable))
  if (metadata.forwarding) {
    appendField(FIELD_TYPES.forwarding, encodeForwardingMetadata(metadata.forwarding), MAX_FORWARDING_METADATA_BYTES)
  }

  appendField(FIELD_TYPES.lostGateways, encodeNames(lastResort?.lostGateways ?? NO_NAMES), MAX_LAST_RESORT_LIST_BYTES)
  appendField(FIELD_TYPES.flappingPools, encodeNames(lastResort?.flappingPools ?? NO_NAMES), MAX_LAST_RESORT_LIST_BYTES)
  appendField(FIELD_TYPES.reachableGateways, encodeNames(reachableGateways ?? NO_NAMES), MAX_LAST_RESORT_LIST_BYTES)

  // The health checks get the remaining space, except for what the first few MAC addresses need.
  const reservedMacBytes = FIELD_HEADER_BYTES + MAC_BYTES * Math.min(macs.length, MIN_MACS)
  const remainingBytes = MAX_METADATA_BYTES - out.length - FIELD_HEADER_BYTES - reservedMacBytes
  const healthCheckBytes = Math.min(MAX_HEALTH_CHECK_METADATA_BYTES, remainingBytes)
  appendField(FIELD_TYPES.healthChecks, [encodeHealthChecksThatFit(healthChecks, healthCheckBytes)])

  const macEntries = macs.map((mac) => [...(parseMac(mac) ?? [])])
  appendField(FIELD_TYPES.macs, macEntries)

  return Uint8Array.from(out)
}

function encodeHealthChecksThatFit(results: HealthCheckResults, maxBytes: number): readonly number[] {
  const included = selectHealthChecksThatFit([...results.keys()], maxBytes)
  return encodeHealthCheckResults(new Map(included.map((check) => [check, results.get(check) ?? 'pending'])))
}

/** Decoded metadata by byte array. It is cached because each change of one member triggers a pass over all members. */
const decodeCache = new WeakMap<Uint8Array, SpeakerMetadata | null>()

/**
 * Decodes a member's untrusted memberlist metadata. Returns null if it is malformed or was not written by a metallb-ts
 * speaker.
 */
export function decodeSpeakerMetadata(bytes: Uint8Array): SpeakerMetadata | null {
  const cached = decodeCache.get(bytes)
  if (cached !== undefined) return cached

  const metadata = parseFields(bytes)
  decodeCache.set(bytes, metadata)
  return metadata
}

/** Returns the value of each field by its type, or null if the metadata is oversized, foreign or truncated. */
function splitFields(bytes: Uint8Array): ReadonlyMap<number, Uint8Array> | null {
  if (bytes.length > MAX_METADATA_BYTES || HEADER.some((byte, index) => bytes[index] !== byte)) return null

  const fields = new Map<number, Uint8Array>()
  let offset = HEADER.length
  while (offset < bytes.length) {
    // A field consists of a one-byte type, a two-byte length and the value.
    const valueStart = offset + FIELD_HEADER_BYTES
    const valueEnd = valueStart + decodeUint(bytes.subarray(offset + 1), 2)
    if (valueEnd > bytes.length) return null

    fields.set(bytes[offset] ?? 0, bytes.subarray(valueStart, valueEnd))
    offset = valueEnd
  }
  return fields
}

/** Decodes the metadata without the cache. A missing field is treated like an empty one, and yields its default. */
function parseFields(bytes: Uint8Array): SpeakerMetadata | null {
  const fields = splitFields(bytes)
  if (!fields) return null

  const getField = (kind: keyof typeof FIELD_TYPES) => fields.get(FIELD_TYPES[kind]) ?? new Uint8Array()
  const flags = getField('flags')[0] ?? 0
  const [lastResortFlags] = getField('lastResort')
  const sessionIds = splitIntoChunks(getField('liveBgpSessions'), SESSION_ID_BYTES).map((id) =>
    decodeUint(id, SESSION_ID_BYTES),
  )

  return {
    announces: (flags & FLAG_ANNOUNCES) !== 0,
    l2Disabled: (flags & FLAG_L2_DISABLED) !== 0,
    drained: (flags & FLAG_DRAINED) !== 0,
    noBgpSession: (flags & FLAG_NO_BGP_SESSION) !== 0,
    ...(fields.has(FIELD_TYPES.liveBgpSessions) && { liveBgpSessions: new Set(sessionIds) }),
    ...((flags & FLAG_FORWARDS_CONNECTIONS) !== 0 && { forwardsConnections: true }),
    ...(getField('forwarding').length > 0 && { forwarding: decodeForwardingMetadata(getField('forwarding')) }),
    version: decodeText(getField('version')).replaceAll(/[^\w.+-]/g, ''),
    bfdPort: decodeUint(getField('bfdPort'), 2),
    instanceId: encodeHex(getField('instanceId')),
    healthChecks: decodeHealthCheckResults(getField('healthChecks')),
    missingInterfaces: decodeNames(getField('missingInterfaces')),
    noCarrierInterfaces: decodeNames(getField('noCarrierInterfaces')),
    ...(getField('unusable').length > 0 && { unusable: decodeUnusable(getField('unusable')) }),
    networks: decodeNetworks(getField('networks').subarray(0, MAX_NETWORK_BYTES)),
    macs: splitIntoChunks(getField('macs'), MAC_BYTES).map(formatMac),
    mtu: decodeUint(getField('mtu'), 2),
    ...(getField('failback').length >= FAILBACK_BYTES && { failback: decodeFailbackState(getField('failback')) }),
    ...(getField('prefersReady')[0] === 1 && { prefersReady: true }),
    ...(getField('electsPerAddress')[0] === 1 && { electsPerAddress: true }),
    ...(lastResortFlags !== undefined && {
      lastResort: {
        isNotReady: (lastResortFlags & FLAG_NOT_READY) !== 0,
        hasExcludeLabel: (lastResortFlags & FLAG_EXCLUDE_LABEL) !== 0,
        lostGateways: decodeNames(getField('lostGateways')),
        flappingPools: decodeNames(getField('flappingPools')),
      },
    }),
    ...(getField('reachableGateways').length > 0 && { reachableGateways: decodeNames(getField('reachableGateways')) }),
    ...(getField('bootDelayEnd').length >= TIME_BYTES && {
      bootDelayEndMs: decodeUint(getField('bootDelayEnd'), TIME_BYTES),
    }),
    ...(getField('waitedBootTime').length >= TIME_BYTES && {
      waitedBootTimeMs: decodeUint(getField('waitedBootTime'), TIME_BYTES),
    }),
  }
}

function encodeFlags({ announces, l2Disabled, drained, noBgpSession, forwardsConnections }: SpeakerMetadata): number {
  return (
    (announces ? FLAG_ANNOUNCES : 0) |
    (l2Disabled ? FLAG_L2_DISABLED : 0) |
    (drained ? FLAG_DRAINED : 0) |
    (noBgpSession ? FLAG_NO_BGP_SESSION : 0) |
    (forwardsConnections ? FLAG_FORWARDS_CONNECTIONS : 0)
  )
}

function encodeLastResortFlags({ isNotReady, hasExcludeLabel }: LastResortState): number {
  return (isNotReady ? FLAG_NOT_READY : 0) | (hasExcludeLabel ? FLAG_EXCLUDE_LABEL : 0)
}

function encodeFailbackState({ holdDown, epoch }: FailbackState): number[] {
  return [holdDown ? 1 : 0, ...encodeUint(epoch, 4)]
}

function decodeFailbackState(bytes: Uint8Array): FailbackState {
  return { holdDown: bytes[0] === 1, epoch: decodeUint(bytes.subarray(1), 4) }
}

function encodeNames(names: ReadonlySet<string>): number[][] {
  return [...names].toSorted().map((name) => [...new TextEncoder().encode(name), 0])
}

/** An empty set shared by the members that list no interfaces, which is most of them. */
const NO_NAMES: ReadonlySet<string> = new Set()

function decodeNames(bytes: Uint8Array): ReadonlySet<string> {
  if (bytes.length === 0) return NO_NAMES
  const names = decodeText(bytes).split('\0')
  return new Set(names.filter((name) => name !== ''))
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
function encodeUint(value: number, length: number): number[] {
  const bytes = Buffer.alloc(length)
  bytes.writeUIntBE(value % 256 ** length, 0, length)
  return [...bytes]
}

/** Decodes the number in the first `length` bytes. Returns 0 if there are fewer. */
function decodeUint(bytes: Uint8Array, length: number): number {
  return bytes.length < length ? 0 : Buffer.from(bytes.buffer, bytes.byteOffset).readUIntBE(0, length)
}

function decodeText(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes)
}
