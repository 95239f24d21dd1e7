// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes the frames of the roll call, before encryption. All numbers are in network byte order.
 *
 *   0         1       2        4       6          12       18       34      35
 *   +---------+-------+--------+-------+----------+--------+--------+-------+-----------+-----------+
 *   | version | flags | weight | askMs | instance | sentMs | sender | count | echoes    | addresses |
 *   | 1       |       |        |       |          |        |        |       | 6 x count | the rest  |
 *   +---------+-------+--------+-------+----------+--------+--------+-------+-----------+-----------+
 *
 * IPv4 addresses are mapped to IPv6. A listed address is a length from 1 to 16, and that many of its last bytes. Its
 * other bytes are those of the previous address in the frame, or zero. An address of a dense pool thus takes two bytes.
 */
import { compareIp, formatIp, parseIp } from '../../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes, mapToIpv6, unmapIpv4 } from '../../net/ip-bytes.ts'

const VERSION = 1
const FLAG_URGENT = 1
const OFFSETS = { flags: 1, weight: 2, askMs: 4, instance: 6, sentMs: 12, sender: 18, echoCount: 34 } as const
const HEADER_BYTES = 35
const NUMBER_BYTES = 6
const ADDRESS_BYTES = 16
/** With the encryption and the UDP and IP headers, a frame fits the smallest MTU of IPv6. */
export const MAX_FRAME_BYTES = 1200

/** What a speaker says on one link. If that needs several frames, each has a part of `echoes` and `addresses`. */
export type RollCallMessage = Readonly<{
  /** The sender's memberlist address. */
  sender: string
  /** A random number that identifies the sender's process. */
  instance: number
  /** The sender's monotonic clock, in whole milliseconds. */
  sentMs: number
  /** The strength of the sender's group (rules.ts), or 0 if the sender is leaving or hears nobody on this link. */
  weight: number
  /** The interval at which the sender wants answers, or 0 if it does not ask. */
  askMs: number
  /** Whether the sender waits for an immediate answer. */
  isUrgent: boolean
  /** For each speaker that asks, a number that is derived from its latest frame (caller-table.ts). */
  echoes: readonly number[]
  /** The addresses for which the sender answers on this link, in canonical form. */
  addresses: readonly string[]
}>

export type MalformedRollCallFrame = Readonly<{ malformed: 'truncated' | 'version' | 'addressLength' }>

/** Encodes a message as one or more frames. The echoes come first, because they make the addresses count. */
export function encodeRollCall(message: RollCallMessage): Uint8Array[] {
  const echoes = [...message.echoes]
  const addresses = encodeSortedAddresses(message.addresses).toReversed()

  const frames: Uint8Array[] = []
  do {
    const frame = Buffer.alloc(MAX_FRAME_BYTES)
    const maxEchoes = Math.floor((MAX_FRAME_BYTES - HEADER_BYTES) / NUMBER_BYTES)
    let length = writeHeader(frame, { ...message, echoes: echoes.splice(0, maxEchoes) })

    let previous: Uint8Array = new Uint8Array(ADDRESS_BYTES)
    while (length + 1 + ADDRESS_BYTES <= MAX_FRAME_BYTES) {
      const address = addresses.pop()
      if (!address) break

      const suffix = address.subarray(address.findIndex((byte, at) => byte !== previous[at]))
      frame[length] = suffix.length
      frame.set(suffix, length + 1)
      length += 1 + suffix.length
      previous = address
    }

    frames.push(frame.subarray(0, length))
  } while (echoes.length + addresses.length > 0)

  return frames
}

/** Writes everything but the addresses, and returns its length. */
function writeHeader(frame: Buffer, message: RollCallMessage): number {
  frame[0] = VERSION
  frame[OFFSETS.flags] = message.isUrgent ? FLAG_URGENT : 0
  frame.writeUInt16BE(message.weight, OFFSETS.weight)
  frame.writeUInt16BE(message.askMs, OFFSETS.askMs)
  frame.writeUIntBE(message.instance, OFFSETS.instance, NUMBER_BYTES)
  frame.writeUIntBE(message.sentMs, OFFSETS.sentMs, NUMBER_BYTES)
  frame.set(encodeSortedAddresses([message.sender])[0] ?? [], OFFSETS.sender)
  frame[OFFSETS.echoCount] = message.echoes.length

  let length = HEADER_BYTES
  for (const echo of message.echoes) length = frame.writeUIntBE(echo, length, NUMBER_BYTES)
  return length
}

function encodeSortedAddresses(texts: readonly string[]): Uint8Array[] {
  const ips = texts.flatMap((text) => parseIp(text) ?? [])
  return ips.toSorted(compareIp).map((ip) => encodeIpToBytes(mapToIpv6(ip)))
}

/** Decodes one frame. Unknown flags are ignored, so that a later release can add some. */
export function decodeRollCall(bytes: Uint8Array): RollCallMessage | MalformedRollCallFrame {
  const frame = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  if (frame.length < HEADER_BYTES) return { malformed: 'truncated' }
  if (frame[0] !== VERSION) return { malformed: 'version' }

  const echoesEnd = HEADER_BYTES + frame.readUInt8(OFFSETS.echoCount) * NUMBER_BYTES
  if (echoesEnd > frame.length) return { malformed: 'truncated' }

  const echoes: number[] = []
  for (let at = HEADER_BYTES; at < echoesEnd; at += NUMBER_BYTES) echoes.push(frame.readUIntBE(at, NUMBER_BYTES))

  const addresses: string[] = []
  const address = new Uint8Array(ADDRESS_BYTES)
  for (let at = echoesEnd; at < frame.length; at += 1 + frame.readUInt8(at)) {
    const length = frame.readUInt8(at)
    if (length === 0 || length > ADDRESS_BYTES) return { malformed: 'addressLength' }
    if (at + 1 + length > frame.length) return { malformed: 'truncated' }

    frame.copy(address, ADDRESS_BYTES - length, at + 1, at + 1 + length)
    addresses.push(decodeAddress(address))
  }

  return {
    sender: decodeAddress(frame.subarray(OFFSETS.sender)),
    instance: frame.readUIntBE(OFFSETS.instance, NUMBER_BYTES),
    sentMs: frame.readUIntBE(OFFSETS.sentMs, NUMBER_BYTES),
    weight: frame.readUInt16BE(OFFSETS.weight),
    askMs: frame.readUInt16BE(OFFSETS.askMs),
    isUrgent: (frame.readUInt8(OFFSETS.flags) & FLAG_URGENT) !== 0,
    echoes,
    addresses,
  }
}

function decodeAddress(bytes: Uint8Array): string {
  return formatIp(unmapIpv4(decodeIpFromBytes(bytes, 'ipv6')))
}
