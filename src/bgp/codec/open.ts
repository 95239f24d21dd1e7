// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes BGP OPEN messages (RFC 4271 §4.2, errors in §6.2). The layout after the header is, with sizes in
 * bytes:
 *
 *     version 1 | AS number 2 | hold time 2 | BGP identifier 4 | length 1 | parameters
 *
 * An optional parameter has a type byte, a length byte and a value. If the first type byte is 255 (RFC 9072), it is
 * followed by a 2-byte total length and by parameters with 2-byte lengths. A parameter of type 2 holds capabilities
 * (RFC 5492).
 */
import { decodeCapability, encodeCapabilities } from './capabilities.ts'
import {
  BGP_HEADER_BYTES,
  BGP_MESSAGE_TYPES,
  buildMalformedResult,
  NOTIFICATION_ERROR_CODES,
  prependBgpHeader,
} from './header.ts'
import type { BgpCapability, MalformedMessage, OpenMessage } from './message-types.ts'

const VERSION = 4
const CAPABILITIES_PARAMETER_TYPE = 2
const EXTENDED_PARAMETERS_TYPE = 255
/** Size in bytes of the type and length fields of an optional parameter, by format. */
const PARAMETER_HEADER_BYTES = { plain: 2, extended: 3 } as const
/** Size of the fields from the version through the Optional Parameters Length. */
const FIXED_BYTES = 10
const PARAMETERS_LENGTH_OFFSET = FIXED_BYTES - 1
/** Offset of the first parameter in the extended format, after the type byte 255 and the 2-byte total length. */
const EXTENDED_PARAMETERS_OFFSET = FIXED_BYTES + 3
/** Subcodes of the OPEN Message Error NOTIFICATION (RFC 4271 §6.2, RFC 5492 §5). */
export const OPEN_ERROR_SUBCODES = {
  unspecific: 0,
  version: 1,
  peerAs: 2,
  identifier: 3,
  parameter: 4,
  holdTime: 6,
  capability: 7,
} as const

function buildOpenError(
  subcode: keyof typeof OPEN_ERROR_SUBCODES,
  reason: string,
  data?: Uint8Array,
): MalformedMessage {
  return buildMalformedResult(
    { code: NOTIFICATION_ERROR_CODES.open, subcode: OPEN_ERROR_SUBCODES[subcode], ...(data && { data }) },
    reason,
  )
}

/**
 * Decodes an OPEN message whose header is already validated, so that it has at least 29 bytes. Returns the OPEN error
 * if it is malformed.
 */
export function decodeOpen(bytes: Uint8Array): OpenMessage | MalformedMessage {
  const body = bytes.subarray(BGP_HEADER_BYTES)
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength)

  // The error data is the highest supported version, in two bytes.
  if (body[0] !== VERSION) return buildOpenError('version', `version ${body[0]}`, Uint8Array.of(0, VERSION))

  const asn = view.getUint16(1)
  const holdSeconds = view.getUint16(3)
  const routerId = view.getUint32(5)
  if (asn === 0) return buildOpenError('peerAs', 'AS number 0') // RFC 7607 reserves AS 0.
  if (holdSeconds === 1 || holdSeconds === 2) return buildOpenError('holdTime', `hold time ${holdSeconds} s`)
  // RFC 6286 §2.2 requires a non-zero identifier.
  if (routerId === 0) return buildOpenError('identifier', 'BGP identifier 0')

  const capabilities = decodeParameters(body)
  if ('malformed' in capabilities) return capabilities
  if (capabilities.some((capability) => capability.type === 'fourOctetAs' && capability.asn === 0)) {
    return buildOpenError('peerAs', 'AS number 0 in the 4-octet AS capability') // RFC 7607 reserves AS 0.
  }

  return { type: 'open', asn, holdSeconds, routerId, capabilities: keepLastRestartCapability(capabilities) }
}

/** Removes all graceful restart capabilities except the last, which is the only one that applies (RFC 4724 §3). */
function keepLastRestartCapability(capabilities: readonly BgpCapability[]): BgpCapability[] {
  const last = capabilities.findLast(({ type }) => type === 'gracefulRestart')
  return capabilities.filter((capability) => capability.type !== 'gracefulRestart' || capability === last)
}

/** Returns the capabilities in the optional parameters of an OPEN, which may be in the plain or the extended format. */
function decodeParameters(body: Uint8Array): BgpCapability[] | MalformedMessage {
  const length = body[PARAMETERS_LENGTH_OFFSET] ?? 0
  // RFC 9072 §2: the type byte selects the format. The length byte before it only has to be non-zero.
  const isExtendedFormat = length !== 0 && body[FIXED_BYTES] === EXTENDED_PARAMETERS_TYPE
  if (!isExtendedFormat) {
    const parameters = body.subarray(FIXED_BYTES)
    if (parameters.length !== length) {
      return buildOpenError('unspecific', 'optional parameters length does not match the message length')
    }
    return readParameters(parameters, 'plain')
  }

  const parameters = body.subarray(EXTENDED_PARAMETERS_OFFSET)
  const extendedLength = ((body[FIXED_BYTES + 1] ?? 0) << 8) | (body[FIXED_BYTES + 2] ?? 0)
  if (body.length < EXTENDED_PARAMETERS_OFFSET || parameters.length !== extendedLength) {
    return buildOpenError('unspecific', 'extended optional parameters length does not match the message length')
  }
  return readParameters(parameters, 'extended')
}

function readParameters(
  bytes: Uint8Array,
  format: keyof typeof PARAMETER_HEADER_BYTES,
): BgpCapability[] | MalformedMessage {
  const found: BgpCapability[] = []
  for (let at = 0; at < bytes.length;) {
    const type = bytes[at]
    const firstLengthByte = bytes[at + 1] ?? 0
    const length = format === 'plain' ? firstLengthByte : (firstLengthByte << 8) | (bytes[at + 2] ?? 0)

    const start = at + PARAMETER_HEADER_BYTES[format]
    const end = start + length
    if (end > bytes.length) return buildOpenError('unspecific', 'truncated optional parameter')
    if (type !== CAPABILITIES_PARAMETER_TYPE) return buildOpenError('parameter', `optional parameter ${type}`)

    const error = readCapabilities(bytes.subarray(start, end), found)
    if (error !== null) return error
    at = end
  }
  return found
}

/** Decodes the capabilities of one optional parameter and appends them to `found`. Returns the OPEN error, or null. */
function readCapabilities(bytes: Uint8Array, found: BgpCapability[]): MalformedMessage | null {
  for (let at = 0; at < bytes.length;) {
    const code = bytes[at] ?? 0
    const length = bytes[at + 1] ?? 0
    const end = at + 2 + length
    if (end > bytes.length) return buildOpenError('unspecific', `truncated capability ${code}`)

    const capabilities = decodeCapability(code, bytes.subarray(at + 2, end))
    if (capabilities === null) return buildOpenError('unspecific', `capability ${code} with ${length} bytes`)
    found.push(...capabilities)
    at = end
  }
  return null
}

/**
 * Encodes an OPEN message with all capabilities in one optional parameter. Uses the extended format of RFC 9072 only if
 * they do not fit the standard one.
 */
export function encodeOpen({ asn, holdSeconds, routerId, capabilities }: OpenMessage): Uint8Array {
  const value = encodeCapabilities(capabilities)
  const head = encodeParametersHeader(value.length)
  const body = new Uint8Array(PARAMETERS_LENGTH_OFFSET + head.length + value.length)

  const view = new DataView(body.buffer)
  view.setUint8(0, VERSION)
  view.setUint16(1, asn)
  view.setUint16(3, holdSeconds)
  view.setUint32(5, routerId)
  body.set(head, PARAMETERS_LENGTH_OFFSET)
  body.set(value, PARAMETERS_LENGTH_OFFSET + head.length)

  return prependBgpHeader(BGP_MESSAGE_TYPES.open, body)
}

/**
 * Returns the bytes that precede the capabilities: the total length of the optional parameters, then the type and
 * length of the single parameter. The extended format is used once the total length would reach 255.
 */
function encodeParametersHeader(capabilitiesBytes: number): readonly number[] {
  if (capabilitiesBytes === 0) return [0]

  // total length 1 | parameter type 1 | parameter length 1
  const plainLength = PARAMETER_HEADER_BYTES.plain + capabilitiesBytes
  if (plainLength < 255) return [plainLength, CAPABILITIES_PARAMETER_TYPE, capabilitiesBytes]

  // RFC 9072 §2: 255 | 255 | total length 2 | parameter type 1 | parameter length 2
  const extendedLength = PARAMETER_HEADER_BYTES.extended + capabilitiesBytes
  return [
    EXTENDED_PARAMETERS_TYPE,
    EXTENDED_PARAMETERS_TYPE,
    extendedLength >> 8,
    extendedLength & 0xff,
    CAPABILITIES_PARAMETER_TYPE,
    capabilitiesBytes >> 8,
    capabilitiesBytes & 0xff,
  ]
}
