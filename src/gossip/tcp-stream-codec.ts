// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes memberlist TCP streams, in which each side sends one message. All layers are optional and appear
 * in this order, outermost first:
 *
 *   label      | 244 | length 1–255 | label | …           only from the side that connects
 *   encrypted  | 10 | length, 4 | version | nonce … tag     the tag also covers type, length and label (crypto.ts)
 *   compressed | 9 | map {Algo, Buf}                        even if the result is longer
 *   message    ping, ack, error, push/pull, user           codec.ts
 */
import { decodeGossipMessage, decodePushPullHeader, decodeUserMessageHeader } from './codec.ts'
import { ENCRYPTION_OVERHEAD_BYTES, encrypt } from './crypto.ts'
import { decryptReceived, getSendKey, type MemberlistKey } from './keyring.ts'
import { type GossipMessage, type MalformedGossip, MESSAGE_TYPE_CODES } from './messages.ts'
import { MsgpackScanner, MsgpackWriter } from './msgpack.ts'
import { encodeLabelHeader, type GossipWireConfig, unwrapCompressed, wrapCompressed } from './udp-packet-codec.ts'

/** Maximum size of a gossip stream in bytes, both as received and after decompression, as in memberlist. */
const MAX_GOSSIP_STREAM_BYTES = 20 * 1024 * 1024
/**
 * Lower bound of the stream size limit in bytes. It fits the state of a thousand typical members, because a new member
 * might not know the cluster size yet.
 */
const MIN_STREAM_LIMIT_BYTES = 256 * 1024
/**
 * Maximum size of one push/pull entry in bytes: the longest name and metadata, an IPv6 address, and all field names.
 */
const MAX_MEMBER_ENTRY_BYTES = 1024
/** Headroom for as many unknown members as known ones, or for data that grows when compressed. */
const HEADROOM_FACTOR = 2

const FRAME_HEADER_BYTES = 5
const INITIAL_BUFFER_BYTES = 1024
/** Message types that consist of a single map after the type byte. */
const PLAIN_CODES: ReadonlySet<number> = new Set([
  MESSAGE_TYPE_CODES.ping,
  MESSAGE_TYPE_CODES.ack,
  MESSAGE_TYPE_CODES.error,
])

/**
 * Frames an encoded memberlist message for a TCP stream, and adds the length header to a user message. `nonce` must be
 * 12 bytes that were never used before, and is random by default. A response, sent on a connection that the peer
 * opened, carries no label.
 */
export function encodeGossipStream(
  message: Uint8Array,
  envelope: GossipWireConfig,
  options: Readonly<{ nonce?: Uint8Array; isResponse?: boolean }> = {},
): Uint8Array {
  let bytes = message[0] === MESSAGE_TYPE_CODES.user ? addUserHeader(message) : message
  if (envelope.compress) bytes = wrapCompressed(bytes)

  if (envelope.key && envelope.verifyOutgoing) {
    const header = Buffer.alloc(FRAME_HEADER_BYTES)
    header[0] = MESSAGE_TYPE_CODES.encrypt
    header.writeUInt32BE(bytes.length + ENCRYPTION_OVERHEAD_BYTES, 1)
    const additional = Buffer.concat([header, Buffer.from(envelope.label)])
    bytes = Buffer.concat([header, encrypt(bytes, { key: getSendKey(envelope.key), additional }, options)])
  }

  if (envelope.label === '' || options.isResponse) return bytes
  return Buffer.concat([encodeLabelHeader(envelope.label), bytes])
}

/**
 * Returns the maximum size in bytes of a memberlist TCP stream for a cluster with the given number of members, which is
 * enough for one full push/pull.
 */
export function computeMaxStreamBytes(members: number): number {
  const pushPullBytes = members * MAX_MEMBER_ENTRY_BYTES * HEADROOM_FACTOR
  return Math.min(MAX_GOSSIP_STREAM_BYTES, Math.max(MIN_STREAM_LIMIT_BYTES, pushPullBytes))
}

function addUserHeader(message: Uint8Array): Uint8Array {
  const payload = message.subarray(1)

  const writer = new MsgpackWriter().byte(MESSAGE_TYPE_CODES.user)
  writer.map(1)
  writer.text('UserMsgLen').signed(payload.length)
  return writer.bytes(payload).finish()
}

/** Incrementally finds the end of an unencrypted message while its bytes arrive, without rescanning earlier bytes. */
class MessageEndScanner {
  readonly #limit: number
  #scanner: MsgpackScanner
  #stage: 'head' | 'nodes' = 'head'
  /** Number of user payload bytes that follow the last map. */
  #restBytes = 0

  constructor(limit: number) {
    this.#limit = limit
    // The first map is one value, which starts after the type byte.
    this.#scanner = new MsgpackScanner(1, 1, limit)
  }

  /**
   * Returns the offset at which the message ends, or null if more bytes are needed. `bytes` must extend those of the
   * previous call.
   *
   * A message is a first map, then the node maps that it declares, and then payload bytes. The scan therefore has two
   * stages: `head` for the first map, and `nodes` for the rest.
   */
  findEnd(bytes: Uint8Array): number | MalformedGossip | null {
    const status = this.#scanner.advance(bytes)
    if (status === 'more') return null
    if (status !== 'done') return { malformed: status === 'bad' ? 'notMsgpack' : 'tooLarge' }

    if (this.#stage === 'head') {
      this.#stage = 'nodes'
      const malformed = this.#readHeader(bytes)
      if (malformed) return malformed

      return this.findEnd(bytes) // The bytes of the second stage may already be here.
    }

    const end = this.#scanner.at + this.#restBytes
    if (end > this.#limit) return { malformed: 'tooLarge' }
    return end > bytes.length ? null : end
  }

  /**
   * Reads the first map, which declares how many nodes and payload bytes follow, and starts a scanner for these nodes.
   * Only push/pull and user messages declare any. Returns null on success.
   */
  #readHeader(bytes: Uint8Array): MalformedGossip | null {
    let nodeCount = 0
    if (bytes[0] === MESSAGE_TYPE_CODES.pushPull) {
      const header = decodePushPullHeader(bytes)
      if ('malformed' in header) return header
      nodeCount = header.nodeCount
      this.#restBytes = header.userStateBytes
    } else if (bytes[0] === MESSAGE_TYPE_CODES.user) {
      const header = decodeUserMessageHeader(bytes)
      if ('malformed' in header) return header
      this.#restBytes = header.userBytes
    }

    this.#scanner = new MsgpackScanner(this.#scanner.at, nodeCount, this.#limit)
    return null
  }
}

/**
 * Reads the single message of a memberlist TCP stream from arbitrary chunks. Afterwards it ignores further bytes and
 * frees its buffer. It holds at most `maxBytes` of received data and as much decompressed data. Memory grows with the
 * bytes received, never with the lengths that a header declares.
 */
export class GossipStreamReader {
  readonly #envelope: GossipWireConfig
  readonly #maxBytes: number
  /** The received bytes. The label is checked and removed as soon as it is complete. */
  #buffer = new Uint8Array(0)
  #length = 0
  #overflowed = false
  #labelRead: boolean
  #endScanner: MessageEndScanner | null = null
  #done = false

  /** Creates a reader. Set `isResponse` if this member opened the connection, in which case no label is expected. */
  constructor(envelope: GossipWireConfig, options: Readonly<{ maxBytes?: number; isResponse?: boolean }> = {}) {
    this.#envelope = envelope
    this.#maxBytes = options.maxBytes ?? MAX_GOSSIP_STREAM_BYTES
    this.#labelRead = options.isResponse ?? false
  }

  /**
   * Consumes a chunk and returns the message once it is complete. Returns null if more bytes are needed or the message
   * was already returned.
   */
  push(bytes: Uint8Array): GossipMessage | MalformedGossip | null {
    if (this.#done) return null

    this.#append(bytes)
    let result = this.#read()
    if (result === null && this.#overflowed) result = { malformed: 'tooLarge' }
    if (result === null) return null

    this.#done = true
    this.#buffer = new Uint8Array(0)
    this.#endScanner = null
    return result
  }

  /** Buffers a chunk. Bytes beyond the size limit are cut off and noted, since the message may end before them. */
  #append(bytes: Uint8Array): void {
    const capacity = this.#maxBytes + encodeLabelHeader(this.#envelope.label).length + FRAME_HEADER_BYTES
    const freeBytes = capacity - this.#length
    const overflows = bytes.length > freeBytes
    if (overflows) this.#overflowed = true
    const accepted = overflows ? bytes.subarray(0, freeBytes) : bytes

    const needed = this.#length + accepted.length
    if (needed > this.#buffer.length) {
      const preferredBytes = Math.max(needed, INITIAL_BUFFER_BYTES, this.#buffer.length * 2)
      const grown = new Uint8Array(Math.min(capacity, preferredBytes))
      grown.set(this.#buffer.subarray(0, this.#length))
      this.#buffer = grown
    }

    this.#buffer.set(accepted, this.#length)
    this.#length = needed
  }

  /** Tries to decode the buffered bytes. Returns null if more bytes are needed. */
  #read(): GossipMessage | MalformedGossip | null {
    if (!this.#labelRead) {
      const malformed = this.#readLabel()
      if (malformed) return malformed
      if (!this.#labelRead) return null // The label is still incomplete.
    }

    const bytes = this.#buffer.subarray(0, this.#length)
    const code = bytes[0]
    if (code === undefined) return null

    const { key, verifyIncoming } = this.#envelope
    if (code === MESSAGE_TYPE_CODES.encrypt) {
      return key ? this.#readEncrypted(bytes, key) : { malformed: 'notDecrypted' }
    }
    if (key && verifyIncoming) return { malformed: 'notEncrypted' }
    if (!isStreamMessageType(code) && code !== MESSAGE_TYPE_CODES.compress) return { malformed: 'unknownType' }

    this.#endScanner ??= new MessageEndScanner(this.#maxBytes)
    const end = this.#endScanner.findEnd(bytes)
    return typeof end === 'number' ? this.#decode(bytes.subarray(0, end)) : end
  }

  /**
   * Checks the label header, and returns a mismatch even before the whole label has arrived. Otherwise it returns null.
   * Once the label is complete, it is removed from the buffer and `#labelRead` is set.
   */
  #readLabel(): MalformedGossip | null {
    const expected = encodeLabelHeader(this.#envelope.label)
    if (expected.length === 0) {
      // This cluster has no label, so the stream must not start with one.
      const hasLabel = this.#length > 0 && this.#buffer[0] === MESSAGE_TYPE_CODES.label
      if (hasLabel) return { malformed: 'wrongLabel' }

      this.#labelRead = true
      return null
    }

    const available = Math.min(this.#length, expected.length)
    const prefix = this.#buffer.subarray(0, available)
    if (Buffer.compare(prefix, expected.subarray(0, available)) !== 0) return { malformed: 'wrongLabel' }
    if (available < expected.length) return null

    this.#labelRead = true
    this.#buffer.copyWithin(0, available, this.#length)
    this.#length -= available
    return null
  }

  /** Decrypts and decodes a frame: a type byte, a 32-bit length and the ciphertext. Returns null if it is partial. */
  #readEncrypted(bytes: Uint8Array, key: MemberlistKey): GossipMessage | MalformedGossip | null {
    if (bytes.length < FRAME_HEADER_BYTES) return null
    const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1)
    if (length > this.#maxBytes) return { malformed: 'tooLarge' }
    if (bytes.length < FRAME_HEADER_BYTES + length) return null

    const header = bytes.subarray(0, FRAME_HEADER_BYTES)
    const additional = Buffer.concat([header, Buffer.from(this.#envelope.label)])
    const encrypted = bytes.subarray(FRAME_HEADER_BYTES, FRAME_HEADER_BYTES + length)
    const plain = decryptReceived(encrypted, key, additional, this.#envelope.peer)
    return plain ? this.#decode(plain) : { malformed: 'notDecrypted' }
  }

  /** Decodes a complete message, decompressing it if necessary. */
  #decode(bytes: Uint8Array): GossipMessage | MalformedGossip {
    if (bytes[0] !== MESSAGE_TYPE_CODES.compress) return decodeStreamMessage(bytes)

    const inner = unwrapCompressed(bytes, this.#maxBytes)
    return inner instanceof Uint8Array ? decodeStreamMessage(inner) : inner
  }
}

function isStreamMessageType(code: number): boolean {
  return code === MESSAGE_TYPE_CODES.pushPull || code === MESSAGE_TYPE_CODES.user || PLAIN_CODES.has(code)
}

function decodeStreamMessage(bytes: Uint8Array): GossipMessage | MalformedGossip {
  const code = bytes[0]
  if (code === undefined) return { malformed: 'truncated' }
  if (!isStreamMessageType(code)) return { malformed: 'unknownType' }
  if (code !== MESSAGE_TYPE_CODES.user) return decodeGossipMessage(bytes)

  const header = decodeUserMessageHeader(bytes)
  if ('malformed' in header) return header
  if (header.userBytes > bytes.length - header.end) return { malformed: 'truncated' }
  return { type: 'user', bytes: new Uint8Array(bytes.subarray(header.end, header.end + header.userBytes)) }
}
