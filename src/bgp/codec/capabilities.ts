// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes the capabilities of an OPEN (RFC 5492), each a code, a length and a value. A capability that
 * violates its RFC is kept as `unknown` and has no effect. A wrong length of `multiprotocol` or `fourOctetAs` is an
 * error, because these two determine how later messages are decoded.
 */
import { SAFI_UNICAST, toAddressFamily, toAfi } from './address-family.ts'
import type { BgpCapability, GracefulRestartCapability } from './message-types.ts'
import { decodeSanitizedText, encodeLengthPrefixedText } from './text-fields.ts'

const CAPABILITY_CODES = {
  multiprotocol: 1,
  routeRefresh: 2,
  extendedNextHop: 5,
  extendedMessage: 6,
  gracefulRestart: 64,
  fourOctetAs: 65,
  enhancedRouteRefresh: 70,
  hostname: 73,
  softwareVersion: 75,
} as const
/** Size of one extended next hop entry: AFI, SAFI and next hop AFI, two bytes each (RFC 8950 §4). */
const EXTENDED_NEXT_HOP_BYTES = 6
/**
 * Maximum length in bytes of a hostname, domain or software version (draft-walton-bgp-hostname-capability,
 * draft-abraitis-bgp-version-capability).
 */
const MAX_NAME_BYTES = 64

/**
 * Decodes one capability code and value. The result usually has one element; an extended next hop capability yields one
 * per known family, possibly none. Returns null if the capability is malformed and the OPEN must be rejected.
 */
export function decodeCapability(code: number, value: Uint8Array): BgpCapability[] | null {
  const view = new DataView(value.buffer, value.byteOffset, value.byteLength)
  switch (code) {
    case CAPABILITY_CODES.multiprotocol:
      return value.length === 4 ? [toMultiprotocolCapability(view.getUint16(0), view.getUint8(3))] : null
    case CAPABILITY_CODES.fourOctetAs:
      return value.length === 4 ? [{ type: 'fourOctetAs', asn: view.getUint32(0) }] : null
    default:
      return decodeOptional(code, value) ?? [{ type: 'unknown', code, value: value.slice() }]
  }
}

/**
 * Returns the names of the known capabilities in the data of an Unsupported Capability NOTIFICATION (2/7, RFC 5492 §5).
 * A multiprotocol capability is named by its family. Tolerates missing values, because some peers send only the code.
 */
export function parseUnsupportedCapabilities(data: Uint8Array): string[] {
  const names = new Set<string>()
  for (let at = 0; at < data.length;) {
    // code 1 | length 1 | value
    const [code, length = 0] = data.subarray(at, at + 2)
    const name = findCapabilityName(code)

    if (name === 'multiprotocol' && length === 4) {
      // AFI 2 | reserved 1 | SAFI 1
      const [afiHigh = 0, afiLow = 0, , safi = 0] = data.subarray(at + 2, at + 2 + length)
      const family = toAddressFamily((afiHigh << 8) | afiLow, safi)
      if (family !== null) names.add(family)
    } else if (name !== undefined) {
      names.add(name)
    }

    at += 2 + length
  }
  return [...names]
}

function findCapabilityName(code: number | undefined): string | undefined {
  for (const [name, knownCode] of Object.entries(CAPABILITY_CODES)) {
    if (knownCode === code) return name
  }
  return undefined
}

function toMultiprotocolCapability(afi: number, safi: number): BgpCapability {
  const family = toAddressFamily(afi, safi)
  return family === null ? { type: 'otherFamily', afi, safi } : { type: 'multiprotocol', family }
}

/** Decodes a capability that the session can do without. Returns null if its code is unknown or its value invalid. */
function decodeOptional(code: number, value: Uint8Array): BgpCapability[] | null {
  const empty = value.length === 0
  switch (code) {
    case CAPABILITY_CODES.routeRefresh:
      return empty ? [{ type: 'routeRefresh' }] : null
    case CAPABILITY_CODES.enhancedRouteRefresh:
      return empty ? [{ type: 'enhancedRouteRefresh' }] : null
    case CAPABILITY_CODES.extendedMessage:
      return empty ? [{ type: 'extendedMessage' }] : null
    case CAPABILITY_CODES.extendedNextHop:
      return decodeExtendedNextHop(value)
    case CAPABILITY_CODES.gracefulRestart:
      return decodeGracefulRestart(value)
    case CAPABILITY_CODES.hostname:
      return decodeHostname(value)
    case CAPABILITY_CODES.softwareVersion:
      return decodeVersion(value)
    default:
      return null
  }
}

/**
 * Decodes the extended next hop capability (RFC 8950), whose entries are `AFI 2 | SAFI 2 | next hop AFI 2`. Returns one
 * capability for each known family that may have an IPv6 next hop, or null if the length is invalid.
 */
function decodeExtendedNextHop(value: Uint8Array): BgpCapability[] | null {
  if (value.length === 0 || value.length % EXTENDED_NEXT_HOP_BYTES !== 0) return null

  const view = new DataView(value.buffer, value.byteOffset, value.byteLength)
  const found: BgpCapability[] = []
  for (let at = 0; at < value.length; at += EXTENDED_NEXT_HOP_BYTES) {
    const family = toAddressFamily(view.getUint16(at), view.getUint16(at + 2))
    const overIpv6 = view.getUint16(at + 4) === toAfi('ipv6')
    if (family !== null && overIpv6) found.push({ type: 'extendedNextHop', family })
  }
  return found
}

function decodeHostname(value: Uint8Array): BgpCapability[] | null {
  // The host and the domain are each preceded by a length byte.
  const hostEnd = 1 + (value[0] ?? 0)
  const domainEnd = hostEnd + 1 + (value[hostEnd] ?? 0)
  if (domainEnd > value.length) return null

  const host = decodeSanitizedText(value.subarray(1, hostEnd))
  const domain = decodeSanitizedText(value.subarray(hostEnd + 1, domainEnd))
  return [{ type: 'hostname', host, domain }]
}

function decodeVersion(value: Uint8Array): BgpCapability[] | null {
  const length = value[0] ?? 0
  if (length === 0 || length > MAX_NAME_BYTES || length >= value.length) return null
  return [{ type: 'softwareVersion', version: decodeSanitizedText(value.subarray(1, 1 + length)) }]
}

/**
 * Encodes the capabilities of a BGP OPEN without the enclosing optional parameter. All extended next hop families share
 * one capability.
 */
export function encodeCapabilities(capabilities: readonly BgpCapability[]): Uint8Array {
  const parts: Uint8Array[] = []
  const firstExtendedNextHop = capabilities.find(({ type }) => type === 'extendedNextHop')

  for (const capability of capabilities) {
    // The first extended next hop capability is encoded with the families of all of them.
    const isAlreadyEncoded = capability.type === 'extendedNextHop' && capability !== firstExtendedNextHop
    if (isAlreadyEncoded) continue

    const [code, value] = encodeCapability(capability, capabilities)
    parts.push(Uint8Array.of(code, value.length), value)
  }
  return Buffer.concat(parts)
}

/** Returns the code and the encoded value of a capability. `all` lists every capability of the OPEN. */
function encodeCapability(
  capability: BgpCapability,
  all: readonly BgpCapability[],
): readonly [code: number, value: Uint8Array] {
  switch (capability.type) {
    case 'unknown':
      return [capability.code, capability.value]
    case 'multiprotocol':
      // AFI 2 | reserved 1 | SAFI 1
      return [CAPABILITY_CODES.multiprotocol, Uint8Array.of(0, toAfi(capability.family), 0, SAFI_UNICAST)]
    case 'otherFamily': {
      const { afi, safi } = capability
      return [CAPABILITY_CODES.multiprotocol, Uint8Array.of(afi >> 8, afi & 0xff, 0, safi)]
    }
    case 'fourOctetAs': {
      const value = new Uint8Array(4)
      new DataView(value.buffer).setUint32(0, capability.asn)
      return [CAPABILITY_CODES.fourOctetAs, value]
    }
    case 'extendedNextHop':
      return [CAPABILITY_CODES.extendedNextHop, encodeExtendedNextHop(all)]
    case 'gracefulRestart':
      return [CAPABILITY_CODES.gracefulRestart, encodeGracefulRestart(capability)]
    case 'hostname': {
      const names = [capability.host, capability.domain].map((name) => encodeLengthPrefixedText(name, MAX_NAME_BYTES))
      return [CAPABILITY_CODES.hostname, Buffer.concat(names)]
    }
    case 'softwareVersion':
      return [CAPABILITY_CODES.softwareVersion, encodeLengthPrefixedText(capability.version, MAX_NAME_BYTES)]
    default:
      // The remaining capabilities have no value.
      return [CAPABILITY_CODES[capability.type], new Uint8Array(0)]
  }
}

function encodeExtendedNextHop(all: readonly BgpCapability[]): Uint8Array {
  // AFI 2 | SAFI 2 | next hop AFI 2
  const tuples = all.flatMap((capability) =>
    capability.type === 'extendedNextHop' ? [0, toAfi(capability.family), 0, SAFI_UNICAST, 0, toAfi('ipv6')] : [],
  )
  return Uint8Array.from(tuples)
}

const RESTART_STATE_BIT = 0x80
const NOTIFICATION_BIT = 0x40
const FORWARDING_STATE_BIT = 0x80
const RESTART_HEADER_BYTES = 2
const RESTART_FAMILY_BYTES = 4
const MAX_RESTART_SECONDS = 0xfff

/**
 * Decodes the graceful restart capability (RFC 4724 §3, N bit from RFC 8538 §2): four flag bits, twelve bits of restart
 * time in seconds, then AFI, SAFI and flags for each family. Omits unknown families, and returns null if the length is
 * invalid.
 */
function decodeGracefulRestart(value: Uint8Array): BgpCapability[] | null {
  if (value.length < RESTART_HEADER_BYTES || (value.length - RESTART_HEADER_BYTES) % RESTART_FAMILY_BYTES !== 0) {
    return null
  }

  const view = new DataView(value.buffer, value.byteOffset, value.byteLength)
  const families: GracefulRestartCapability['families'][number][] = []
  for (let at = RESTART_HEADER_BYTES; at < value.length; at += RESTART_FAMILY_BYTES) {
    const family = toAddressFamily(view.getUint16(at), view.getUint8(at + 2))
    if (family !== null) families.push({ family, preserved: (view.getUint8(at + 3) & FORWARDING_STATE_BIT) !== 0 })
  }

  const restarting = (view.getUint8(0) & RESTART_STATE_BIT) !== 0
  const notification = (view.getUint8(0) & NOTIFICATION_BIT) !== 0
  const restartSeconds = view.getUint16(0) & MAX_RESTART_SECONDS
  return [{ type: 'gracefulRestart', restarting, notification, restartSeconds, families }]
}

/**
 * Encodes the value of the graceful restart capability (RFC 4724 §3): four flag bits, twelve bits of restart time, then
 * one entry per family. The restart time is capped at 4,095 s.
 */
function encodeGracefulRestart({ restarting, notification, restartSeconds, families }: GracefulRestartCapability) {
  const seconds = Math.min(restartSeconds, MAX_RESTART_SECONDS)
  const flags = (restarting ? RESTART_STATE_BIT : 0) | (notification ? NOTIFICATION_BIT : 0)
  const header = [flags | (seconds >> 8), seconds & 0xff]

  const familyEntries = families.flatMap(({ family, preserved }) => {
    const familyFlags = preserved ? FORWARDING_STATE_BIT : 0
    return [0, toAfi(family), SAFI_UNICAST, familyFlags] // AFI 2 | SAFI 1 | flags 1
  })
  return Uint8Array.of(...header, ...familyEntries)
}
