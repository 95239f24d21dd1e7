// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes BFD control packets (RFC 5880 §4.1). The authentication section is not supported.
 *
 *      0                   1                   2                   3
 *      0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
 *     +-----+---------+---+-+-+-+-+-+-+---------------+---------------+
 *     |Vers |  Diag   |Sta|P|F|C|A|D|M|  Detect Mult  |    Length     |
 *     +-----+---------+---+-+-+-+-+-+-+---------------+---------------+
 *     |                       My Discriminator                        |
 *     |                      Your Discriminator                       |
 *     |                    Desired Min TX Interval                    |
 *     |                   Required Min RX Interval                    |
 *     |                 Required Min Echo RX Interval                 |
 *     +---------------------------------------------------------------+
 *
 * Intervals are in microseconds, both in this module and on the wire.
 */
export const CONTROL_PACKET_BYTES = 24
/** Minimum length in bytes of a BFD control packet with the Authentication Present (A) bit set. */
const MIN_AUTHENTICATED_BYTES = 26
const VERSION = 1
const POLL = 0x20
const FINAL = 0x10
const CONTROL_PLANE_INDEPENDENT = 0x08
const AUTHENTICATED = 0x04
const DEMAND = 0x02
const MULTIPOINT = 0x01

const STATES = ['AdminDown', 'Down', 'Init', 'Up'] as const
export type BfdState = (typeof STATES)[number]

const DIAGNOSTICS = [
  'none',
  'timeExpired',
  'echoFailed',
  'neighborDown',
  'forwardingReset',
  'pathDown',
  'concatenatedPathDown',
  'adminDown',
  'reverseConcatenatedPathDown',
] as const
/** BFD diagnostic code (RFC 5880 §4.1). `reserved` stands for any undefined code and is never sent. */
export type BfdDiagnostic = (typeof DIAGNOSTICS)[number] | 'reserved'

export type BfdControlPacket = Readonly<{
  state: BfdState
  diag: BfdDiagnostic
  poll: boolean
  final: boolean
  controlPlaneIndependent: boolean
  demand: boolean
  detectMult: number
  /**
   * My Discriminator identifies the session at the sender. Your Discriminator (`yourId`) identifies it at the receiver,
   * and is 0 if the sender has not learned it yet.
   */
  myId: number
  yourId: number
  desiredMinTxUs: number
  requiredMinRxUs: number
  requiredMinEchoRxUs: number
}>

/** Reasons for discarding a BFD control packet regardless of session state (RFC 5880 §6.8.6), in validation order. */
export const MALFORMED_PACKET_REASONS = [
  'truncated',
  'version',
  'length',
  'detectMult',
  'multipoint',
  'myDiscriminator',
  'yourDiscriminator',
  'authentication',
  'pollAndFinal',
] as const
export type MalformedPacketReason = (typeof MALFORMED_PACKET_REASONS)[number]
type Malformed = Readonly<{ malformed: MalformedPacketReason }>

/**
 * Decodes a UDP payload as a BFD control packet, or returns the reason why it is malformed. Ignores bytes beyond the
 * Length field and never throws.
 */
export function decodeControlPacket(bytes: Uint8Array): BfdControlPacket | Malformed {
  if (bytes.length < CONTROL_PACKET_BYTES) return { malformed: 'truncated' }

  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const versionAndDiag = view.getUint8(0)
  const stateAndFlags = view.getUint8(1)
  const packet: BfdControlPacket = {
    state: STATES[stateAndFlags >> 6] ?? 'AdminDown',
    diag: DIAGNOSTICS[versionAndDiag & 0x1f] ?? 'reserved',
    poll: (stateAndFlags & POLL) !== 0,
    final: (stateAndFlags & FINAL) !== 0,
    controlPlaneIndependent: (stateAndFlags & CONTROL_PLANE_INDEPENDENT) !== 0,
    demand: (stateAndFlags & DEMAND) !== 0,
    detectMult: view.getUint8(2),
    myId: view.getUint32(4),
    yourId: view.getUint32(8),
    desiredMinTxUs: view.getUint32(12),
    requiredMinRxUs: view.getUint32(16),
    requiredMinEchoRxUs: view.getUint32(20),
  }

  const malformed = validatePacket(packet, view)
  return malformed === null ? packet : { malformed }
}

/** Applies the reception checks of RFC 5880 §6.8.6 that need no session state. Returns the first failure, or null. */
function validatePacket(packet: BfdControlPacket, view: DataView): MalformedPacketReason | null {
  const flags = view.getUint8(1)
  const length = view.getUint8(3)

  if (view.getUint8(0) >> 5 !== VERSION) return 'version'
  const minLength = (flags & AUTHENTICATED) === 0 ? CONTROL_PACKET_BYTES : MIN_AUTHENTICATED_BYTES
  if (length < minLength || length > view.byteLength) return 'length'
  if (packet.detectMult === 0) return 'detectMult'
  if ((flags & MULTIPOINT) !== 0) return 'multipoint'
  if (packet.myId === 0) return 'myDiscriminator'
  // A peer in state Init or Up has received a packet from us, so it must know our discriminator.
  if (packet.yourId === 0 && (packet.state === 'Init' || packet.state === 'Up')) return 'yourDiscriminator'
  if ((flags & AUTHENTICATED) !== 0) return 'authentication'
  return packet.poll && packet.final ? 'pollAndFinal' : null // RFC 5880 §6.5: F MUST NOT be set together with P.
}

/** Encodes a BFD control packet into its 24-byte wire format. */
export function encodeControlPacket(packet: BfdControlPacket): Uint8Array {
  const bytes = new Uint8Array(CONTROL_PACKET_BYTES)
  const view = new DataView(bytes.buffer)

  const diag = packet.diag === 'reserved' ? 0 : DIAGNOSTICS.indexOf(packet.diag)
  const flags =
    (packet.poll ? POLL : 0) |
    (packet.final ? FINAL : 0) |
    (packet.controlPlaneIndependent ? CONTROL_PLANE_INDEPENDENT : 0) |
    (packet.demand ? DEMAND : 0)
  view.setUint8(0, (VERSION << 5) | diag)
  view.setUint8(1, (STATES.indexOf(packet.state) << 6) | flags)
  view.setUint8(2, packet.detectMult)
  view.setUint8(3, CONTROL_PACKET_BYTES)

  view.setUint32(4, packet.myId)
  view.setUint32(8, packet.yourId)
  view.setUint32(12, packet.desiredMinTxUs)
  view.setUint32(16, packet.requiredMinRxUs)
  view.setUint32(20, packet.requiredMinEchoRxUs)
  return bytes
}

/**
 * Returns a copy of an encoded BFD control packet with the Poll and Final bits cleared, which is what the sender
 * transmits periodically outside a poll sequence.
 */
export function clearPollAndFinalBits(bytes: Uint8Array): Uint8Array {
  const copy = Uint8Array.from(bytes)
  copy[1] = (copy[1] ?? 0) & ~(POLL | FINAL)
  return copy
}
