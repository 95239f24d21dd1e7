// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes memberlist UDP packets. All layers are optional and appear in this order, outermost first:
 *
 *   label      | 244 | length 1–255 | label | …       in cleartext, and authenticated if there is a key
 *   encrypted  | version 0 or 1 | …                   crypto.ts; has no type byte
 *   checksum   | 12 | CRC-32 of the rest, 4 | …       only for members that support protocol version 5
 *   compressed | 9 | map {Algo, Buf}                  only if the result is shorter
 *   compound   | 7 | count | length, 2 each | message | message | …
 *   message    codec.ts
 */
import assert from 'node:assert/strict'
import { crc32 } from 'node:zlib'
import { decodeGossipMessage } from './codec.ts'
import { ENCRYPTION_OVERHEAD_BYTES, encrypt } from './crypto.ts'
import { decryptReceived, getSendKey, type MemberlistKey } from './keyring.ts'
import { compressLzw, decompressLzw } from './lzw.ts'
import { type GossipDropReason, type GossipMessage, type MalformedGossip, MESSAGE_TYPE_CODES } from './messages.ts'
import { decodeMsgpackMap, MsgpackWriter } from './msgpack.ts'

/**
 * Encryption, label and compression settings that all members of a cluster share. `key` is null to disable
 * encryption. An empty `label` means no label.
 */
export type GossipWireConfig = Readonly<{
  key: MemberlistKey | null
  label: string
  compress: boolean
  verifyIncoming: boolean
  verifyOutgoing: boolean
  /** The IP address of the sender of a received message, for which a keyring remembers the message's key. */
  peer?: string
}>

/**
 * Options for encoding one gossip packet. Set `crc` if the receiver supports protocol version 5. `nonce` must be 12
 * bytes that were never used before, and is random by default.
 */
export type EncodePacketOptions = Readonly<{ crc: boolean; nonce?: Uint8Array }>

/** Overhead in bytes of each message within a memberlist compound message. */
export const COMPOUND_PART_OVERHEAD_BYTES = 2
/** Maximum number of messages in a compound message, whose count field is one byte. */
export const MAX_COMPOUND_MESSAGES = 255

const COMPOUND_HEADER_BYTES = 2
const CRC_HEADER_BYTES = 5
const LABEL_HEADER_BYTES = 2
const MAX_LABEL_BYTES = 255
const LZW_ALGORITHM = 0
/** Maximum total decompressed size of one packet in bytes. It equals what a sender could send uncompressed. */
const MAX_DECOMPRESSED_BYTES = 65_536
/**
 * Maximum nesting of compound and compressed messages. Real members use two levels, a compressed compound message; the
 * rest is margin.
 */
const MAX_NESTING_DEPTH = 4
/** Message types that are valid only in TCP streams. */
const STREAM_CODES: ReadonlySet<number> = new Set([MESSAGE_TYPE_CODES.pushPull, MESSAGE_TYPE_CODES.error])

/** Encodes the header that carries the cluster's memberlist label. Returns no bytes for an empty label. */
export function encodeLabelHeader(label: string): Uint8Array {
  if (label === '') return new Uint8Array(0)

  const bytes = Buffer.from(label)
  assert(bytes.length <= MAX_LABEL_BYTES, `a memberlist label must have at most ${MAX_LABEL_BYTES} bytes`)
  return Buffer.concat([Uint8Array.of(MESSAGE_TYPE_CODES.label, bytes.length), bytes])
}

/**
 * Encodes messages as one UDP packet, using a compound message if there are several. The caller must pass 1 to 255
 * messages of at most 65,535 bytes each and stay within the payload budget (see `computePayloadBudget`).
 */
export function encodeGossipPacket(
  messages: readonly Uint8Array[],
  envelope: GossipWireConfig,
  options: EncodePacketOptions = { crc: false },
): Uint8Array {
  let bytes = messages.length === 1 && messages[0] ? messages[0] : encodeCompound(messages)
  if (envelope.compress) {
    const compressed = wrapCompressed(bytes)
    if (compressed.length < bytes.length) bytes = compressed
  }

  if (options.crc) bytes = addChecksum(bytes)
  if (envelope.key && envelope.verifyOutgoing) {
    bytes = encrypt(bytes, { key: getSendKey(envelope.key), additional: Buffer.from(envelope.label) }, options)
  }

  return envelope.label === '' ? bytes : Buffer.concat([encodeLabelHeader(envelope.label), bytes])
}

function encodeCompound(messages: readonly Uint8Array[]): Uint8Array {
  assert(
    messages.length > 0 && messages.length <= MAX_COMPOUND_MESSAGES,
    `cannot encode ${messages.length} messages in one packet; expected 1 to 255`,
  )

  const header = Buffer.alloc(COMPOUND_HEADER_BYTES + COMPOUND_PART_OVERHEAD_BYTES * messages.length)
  header[0] = MESSAGE_TYPE_CODES.compound
  header[1] = messages.length
  for (const [index, message] of messages.entries()) {
    header.writeUInt16BE(message.length, COMPOUND_HEADER_BYTES + COMPOUND_PART_OVERHEAD_BYTES * index)
  }

  return Buffer.concat([header, ...messages])
}

/** Wraps encoded bytes in an LZW-compressed memberlist message, for use in packets and streams. */
export function wrapCompressed(bytes: Uint8Array): Uint8Array {
  const writer = new MsgpackWriter().byte(MESSAGE_TYPE_CODES.compress)
  writer.map(2)
  writer.text('Algo').unsigned(LZW_ALGORITHM)
  writer.text('Buf').raw(compressLzw(bytes))
  return writer.finish()
}

/** Decompresses a compressed memberlist message, which starts at its type byte, to at most `maxBytes`. */
export function unwrapCompressed(bytes: Uint8Array, maxBytes: number): Uint8Array | MalformedGossip {
  const unpacked = decodeMsgpackMap(bytes, 1)
  if (typeof unpacked === 'string') return { malformed: unpacked }

  const algorithm = unpacked.fields.get('Algo') ?? LZW_ALGORITHM
  if (algorithm !== LZW_ALGORITHM) return { malformed: 'badCompression' }

  const body = unpacked.fields.get('Buf')
  return body instanceof Uint8Array ? decompressLzw(body, maxBytes) : { malformed: 'wrongField' }
}

function addChecksum(bytes: Uint8Array): Uint8Array {
  const out = Buffer.alloc(CRC_HEADER_BYTES + bytes.length)
  out[0] = MESSAGE_TYPE_CODES.crc
  out.writeUInt32BE(crc32(bytes), 1)
  out.set(bytes, CRC_HEADER_BYTES)
  return out
}

/**
 * Decodes the messages of a UDP packet. Malformed parts of a compound message are reported to the callback and skipped,
 * without affecting the other parts. The result does not share memory with `bytes`.
 */
export function decodeGossipPacket(
  bytes: Uint8Array,
  envelope: GossipWireConfig,
  onDrop: (reason: GossipDropReason) => void = () => {},
): readonly GossipMessage[] | MalformedGossip {
  const unlabelled = stripLabel(bytes, envelope.label)
  if (!(unlabelled instanceof Uint8Array)) return unlabelled

  const plain = decryptPacket(unlabelled, envelope)
  if (!(plain instanceof Uint8Array)) return plain

  const checked = stripChecksum(plain)
  if (!(checked instanceof Uint8Array)) return checked

  const decoder = new PacketDecoder(onDrop)
  const malformed = decoder.decode(checked, MAX_NESTING_DEPTH)
  return malformed ?? decoder.messages
}

function stripLabel(bytes: Uint8Array, label: string): Uint8Array | MalformedGossip {
  if (bytes.length === 0) return { malformed: 'truncated' }
  if (bytes[0] !== MESSAGE_TYPE_CODES.label) return label === '' ? bytes : { malformed: 'wrongLabel' }

  const length = bytes[1]
  if (length === undefined || bytes.length < LABEL_HEADER_BYTES + length) return { malformed: 'truncated' }

  const header = bytes.subarray(0, LABEL_HEADER_BYTES + length)
  if (label === '' || Buffer.compare(header, encodeLabelHeader(label)) !== 0) return { malformed: 'wrongLabel' }
  return bytes.subarray(header.length)
}

/**
 * Decrypts a packet if a key is configured. Accepts plaintext while `verifyIncoming` is off, so that encryption can be
 * rolled out gradually.
 */
function decryptPacket(bytes: Uint8Array, envelope: GossipWireConfig): Uint8Array | MalformedGossip {
  if (!envelope.key) return bytes

  const plain = decryptReceived(bytes, envelope.key, Buffer.from(envelope.label), envelope.peer)
  if (plain) return plain
  if (!envelope.verifyIncoming) return bytes

  // An encrypted packet has no type byte, and starts with its encryption version: 0 or 1.
  const looksEncrypted = bytes[0] === 0 || bytes[0] === 1
  return { malformed: looksEncrypted ? 'notDecrypted' : 'notEncrypted' }
}

function stripChecksum(bytes: Uint8Array): Uint8Array | MalformedGossip {
  if (bytes[0] !== MESSAGE_TYPE_CODES.crc) return bytes
  if (bytes.length < CRC_HEADER_BYTES) return { malformed: 'truncated' }

  const rest = bytes.subarray(CRC_HEADER_BYTES)
  const expected = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1)
  return crc32(rest) === expected ? rest : { malformed: 'badChecksum' }
}

/** Decodes one packet, applying a shared size limit to all of its compressed parts. */
class PacketDecoder {
  readonly messages: GossipMessage[] = []
  readonly #onDrop: (reason: GossipDropReason) => void
  #bytesLeft = MAX_DECOMPRESSED_BYTES

  constructor(onDrop: (reason: GossipDropReason) => void) {
    this.#onDrop = onDrop
  }

  /**
   * Decodes `bytes` and appends the result to `messages`. Returns an error if the input as a whole is malformed,
   * otherwise null.
   */
  decode(bytes: Uint8Array, depthLeft: number): MalformedGossip | null {
    const code = bytes[0]
    if (code === MESSAGE_TYPE_CODES.compound || code === MESSAGE_TYPE_CODES.compress) {
      if (depthLeft === 0) return { malformed: 'tooLarge' }
      return code === MESSAGE_TYPE_CODES.compound
        ? this.#decodeCompound(bytes, depthLeft)
        : this.#decodeCompressed(bytes, depthLeft)
    }

    if (code !== undefined && STREAM_CODES.has(code)) return { malformed: 'unknownType' }
    const message = decodeGossipMessage(bytes)
    if ('malformed' in message) return message
    this.messages.push(message)
    return null
  }

  #decodeCompressed(bytes: Uint8Array, depthLeft: number): MalformedGossip | null {
    const inner = unwrapCompressed(bytes, this.#bytesLeft)
    if (!(inner instanceof Uint8Array)) return inner

    this.#bytesLeft -= inner.length
    return this.decode(inner, depthLeft - 1)
  }

  /**
   * Decodes a compound message: the type byte, a count, a 16-bit length for each part, and then the parts. A malformed
   * part is only reported to `onDrop`. Returns an error if the header is truncated, otherwise null.
   */
  #decodeCompound(bytes: Uint8Array, depthLeft: number): MalformedGossip | null {
    const count = bytes[1]
    if (count === undefined) return { malformed: 'truncated' }

    let offset = COMPOUND_HEADER_BYTES + COMPOUND_PART_OVERHEAD_BYTES * count
    if (bytes.length < offset) return { malformed: 'truncated' }

    const view = new DataView(bytes.buffer, bytes.byteOffset)
    for (let index = 0; index < count; index++) {
      const length = view.getUint16(COMPOUND_HEADER_BYTES + COMPOUND_PART_OVERHEAD_BYTES * index)
      const part = bytes.subarray(offset, offset + length)
      offset += length
      if (part.length < length) {
        this.#onDrop('truncated')
        continue
      }

      const error = this.decode(part, depthLeft - 1)
      if (error) this.#onDrop(error.malformed)
    }
    return null
  }
}

/**
 * Returns the number of bytes available for messages in a packet of at most `limitBytes`, where each message costs an
 * extra `COMPOUND_PART_OVERHEAD_BYTES`. The budget is valid for every receiver, so it is smaller than memberlist's by
 * the 5 checksum bytes. Compression never enlarges a packet.
 */
export function computePayloadBudget(envelope: GossipWireConfig, limitBytes: number): number {
  const encryption = envelope.key && envelope.verifyOutgoing ? ENCRYPTION_OVERHEAD_BYTES : 0
  return limitBytes - encodeLabelHeader(envelope.label).length - encryption - CRC_HEADER_BYTES - COMPOUND_HEADER_BYTES
}
