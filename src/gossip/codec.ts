// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes memberlist messages: a type byte, followed by a msgpack map whose fields are sorted by name.
 * There are two exceptions. A user message is its raw bytes (in a stream: a map {UserMsgLen}, then the bytes), and a
 * push/pull message is
 *
 *   +---+-------------------------------+-----------+-----------+ … +-----------------------+
 *   | 6 | {Join, Nodes, UserStateLen}   | node      | node      |   | UserStateLen bytes    |
 *   +---+-------------------------------+-----------+-----------+ … +-----------------------+
 *
 * As in Go, a missing or nil field decodes as empty or 0, and unknown fields are ignored. The decoder is stricter than
 * Go's: names must be UTF-8, addresses must have 4 or 16 bytes or be absent, and there must be six version numbers or
 * none (fewer crash memberlist 0.5). Decoded messages do not share memory with the input.
 */
import {
  type AliveMessage,
  type DeadMessage,
  type ErrorResponse,
  type GossipMessage,
  type IndirectPingMessage,
  type MalformedGossip,
  MESSAGE_TYPE_CODES,
  type PingMessage,
  type PushPullMemberState,
  type PushPullMessage,
  type SuspectMessage,
} from './messages.ts'
import { decodeMsgpackMap, type MsgpackScalar, MsgpackWriter } from './msgpack.ts'

/**
 * Maximum number of member states in one push/pull message. It exceeds any real cluster size and still fits in memory.
 */
export const MAX_PUSH_PULL_MEMBER_STATES = 16_384

/** The msgpack map of a message starts after the type byte. */
const BODY_OFFSET = 1
const STATES = ['alive', 'suspect', 'dead', 'left'] as const

/**
 * Decodes one memberlist message, starting at its type byte. Accepts the packet form of a message or the stream form of
 * a push/pull.
 */
export function decodeGossipMessage(bytes: Uint8Array): GossipMessage | MalformedGossip {
  const code = bytes[0]
  if (code === undefined) return { malformed: 'truncated' }
  if (code === MESSAGE_TYPE_CODES.user) return { type: 'user', bytes: new Uint8Array(bytes.subarray(1)) }
  if (code === MESSAGE_TYPE_CODES.pushPull) return decodePushPull(bytes)

  const read = READERS.get(code)
  if (read === undefined) return { malformed: 'unknownType' }

  const mapOrError = decodeMsgpackMap(bytes, BODY_OFFSET)
  if (typeof mapOrError === 'string') return { malformed: mapOrError }

  const fields = new MessageFieldReader(mapOrError.fields)
  const message = read(fields)
  return fields.failed ? { malformed: 'wrongField' } : message
}

const READERS = new Map<number, (fields: MessageFieldReader) => GossipMessage>([
  [MESSAGE_TYPE_CODES.ping, readPing],
  [MESSAGE_TYPE_CODES.indirectPing, readIndirectPing],
  [MESSAGE_TYPE_CODES.ack, readAck],
  [MESSAGE_TYPE_CODES.nack, (fields) => ({ type: 'nack', sequence: fields.unsigned('SeqNo') })],
  [MESSAGE_TYPE_CODES.suspect, (fields) => ({ type: 'suspect', ...readSuspectOrDead(fields) })],
  [MESSAGE_TYPE_CODES.alive, (fields) => ({ type: 'alive', node: fields.text('Node'), ...readMember(fields) })],
  [MESSAGE_TYPE_CODES.dead, (fields) => ({ type: 'dead', ...readSuspectOrDead(fields) })],
  [MESSAGE_TYPE_CODES.error, (fields) => ({ type: 'error', message: fields.text('Error') })],
])

function readSource(fields: MessageFieldReader): Pick<PingMessage, 'sourceAddress' | 'sourcePort' | 'sourceNode'> {
  return {
    sourceAddress: fields.address('SourceAddr'),
    sourcePort: fields.port('SourcePort'),
    sourceNode: fields.text('SourceNode'),
  }
}

function readPing(fields: MessageFieldReader): PingMessage {
  return { type: 'ping', sequence: fields.unsigned('SeqNo'), node: fields.text('Node'), ...readSource(fields) }
}

function readIndirectPing(fields: MessageFieldReader): IndirectPingMessage {
  return {
    type: 'indirectPing',
    sequence: fields.unsigned('SeqNo'),
    target: fields.address('Target'),
    port: fields.port('Port'),
    node: fields.text('Node'),
    nack: fields.boolean('Nack'),
    ...readSource(fields),
  }
}

function readAck(fields: MessageFieldReader): GossipMessage {
  return { type: 'ack', sequence: fields.unsigned('SeqNo'), payload: fields.raw('Payload') }
}

function readSuspectOrDead(fields: MessageFieldReader): Omit<SuspectMessage, 'type'> {
  return { incarnation: fields.unsigned('Incarnation'), node: fields.text('Node'), from: fields.text('From') }
}

function readMember(fields: MessageFieldReader): Omit<AliveMessage, 'type' | 'node'> {
  return {
    incarnation: fields.unsigned('Incarnation'),
    address: fields.address('Addr'),
    port: fields.port('Port'),
    meta: fields.raw('Meta'),
    versions: fields.versions(),
  }
}

/** Header of a push/pull message. Its counts are untrusted. `end` is the offset of the first node. */
type PushPullHeader = Readonly<{ nodeCount: number; userStateBytes: number; join: boolean; end: number }>

/** Decodes the header that follows the type byte of a push/pull message. */
export function decodePushPullHeader(bytes: Uint8Array): PushPullHeader | MalformedGossip {
  const mapOrError = decodeMsgpackMap(bytes, BODY_OFFSET)
  if (typeof mapOrError === 'string') return { malformed: mapOrError }

  const fields = new MessageFieldReader(mapOrError.fields)
  const nodeCount = fields.unsigned('Nodes')
  const userStateBytes = fields.unsigned('UserStateLen')
  const join = fields.boolean('Join')

  if (fields.failed) return { malformed: 'wrongField' }
  if (nodeCount > MAX_PUSH_PULL_MEMBER_STATES) return { malformed: 'tooLarge' }
  return { nodeCount, userStateBytes, join, end: mapOrError.end }
}

/**
 * Decodes the header of a memberlist user message in a TCP stream. Returns the payload length in bytes and the offset
 * at which the payload starts.
 */
export function decodeUserMessageHeader(bytes: Uint8Array): { userBytes: number; end: number } | MalformedGossip {
  const mapOrError = decodeMsgpackMap(bytes, BODY_OFFSET)
  if (typeof mapOrError === 'string') return { malformed: mapOrError }

  const fields = new MessageFieldReader(mapOrError.fields)
  const userBytes = fields.unsigned('UserMsgLen')
  return fields.failed ? { malformed: 'wrongField' } : { userBytes, end: mapOrError.end }
}

/**
 * Decodes a push/pull message, skipping nodes that have no name or an invalid field. Members relay the states that they
 * received, so one invalid node must not prevent this member from learning about the others.
 */
function decodePushPull(bytes: Uint8Array): PushPullMessage | MalformedGossip {
  const header = decodePushPullHeader(bytes)
  if ('malformed' in header) return header

  const nodes: PushPullMemberState[] = []
  let offset = header.end
  for (let index = 0; index < header.nodeCount; index++) {
    const mapOrError = decodeMsgpackMap(bytes, offset)
    if (typeof mapOrError === 'string') return { malformed: mapOrError }

    const node = readRemoteState(new MessageFieldReader(mapOrError.fields))
    if (node !== null) nodes.push(node)
    offset = mapOrError.end
  }

  const end = offset + header.userStateBytes
  if (end > bytes.length) return { malformed: 'truncated' }
  const userState = header.userStateBytes === 0 ? EMPTY : new Uint8Array(bytes.subarray(offset, end))
  return { type: 'pushPull', nodes, userState, join: header.join }
}

function readRemoteState(fields: MessageFieldReader): PushPullMemberState | null {
  const state = STATES[fields.unsigned('State', STATES.length - 1)] ?? 'alive'
  const node = { name: fields.text('Name'), ...readMember(fields), state }
  return fields.failed || node.name === '' ? null : node
}

/** Encodes one memberlist message with its type byte. Numbers and addresses must fit their fields. */
export function encodeGossipMessage(message: GossipMessage): Uint8Array {
  const writer = new MsgpackWriter().byte(MESSAGE_TYPE_CODES[message.type])

  switch (message.type) {
    case 'ping':
      writePing(writer, message)
      break
    case 'indirectPing':
      writeIndirectPing(writer, message)
      break
    case 'ack':
      writer.map(2)
      writer.text('Payload').rawOrNil(message.payload)
      writer.text('SeqNo').unsigned(message.sequence)
      break
    case 'nack':
      writer.map(1)
      writer.text('SeqNo').unsigned(message.sequence)
      break
    case 'suspect':
    case 'dead':
      writeSuspectOrDead(writer, message)
      break
    case 'alive':
      writeAlive(writer, message)
      break
    case 'user':
      writer.bytes(message.bytes)
      break
    case 'pushPull':
      writePushPull(writer, message)
      break
    case 'error':
      writeError(writer, message)
      break
  }

  return writer.finish()
}

/** Returns the number of non-empty source fields. Empty fields are omitted, as with Go's `omitempty`. */
function countSourceFields(message: PingMessage | IndirectPingMessage): number {
  let count = 0
  if (message.sourceAddress.length > 0) count++
  if (message.sourceNode !== '') count++
  if (message.sourcePort > 0) count++
  return count
}

function writeSource(writer: MsgpackWriter, message: PingMessage | IndirectPingMessage): void {
  if (message.sourceAddress.length > 0) writer.text('SourceAddr').raw(message.sourceAddress)
  if (message.sourceNode !== '') writer.text('SourceNode').text(message.sourceNode)
  if (message.sourcePort > 0) writer.text('SourcePort').unsigned(message.sourcePort)
}

function writePing(writer: MsgpackWriter, message: PingMessage): void {
  writer.map(2 + countSourceFields(message))
  writer.text('Node').text(message.node)
  writer.text('SeqNo').unsigned(message.sequence)
  writeSource(writer, message)
}

function writeIndirectPing(writer: MsgpackWriter, message: IndirectPingMessage): void {
  writer.map(5 + countSourceFields(message))
  writer.text('Nack').boolean(message.nack)
  writer.text('Node').text(message.node)
  writer.text('Port').unsigned(message.port)
  writer.text('SeqNo').unsigned(message.sequence)
  writeSource(writer, message)
  writer.text('Target').rawOrNil(message.target)
}

function writeSuspectOrDead(writer: MsgpackWriter, message: SuspectMessage | DeadMessage): void {
  writer.map(3)
  writer.text('From').text(message.from)
  writer.text('Incarnation').unsigned(message.incarnation)
  writer.text('Node').text(message.node)
}

function writeAlive(writer: MsgpackWriter, message: AliveMessage): void {
  writer.map(6)
  writer.text('Addr').rawOrNil(message.address)
  writer.text('Incarnation').unsigned(message.incarnation)
  writer.text('Meta').rawOrNil(message.meta)
  writer.text('Node').text(message.node)
  writer.text('Port').unsigned(message.port)
  writer.text('Vsn').rawOrNil(message.versions)
}

function writePushPull(writer: MsgpackWriter, message: PushPullMessage): void {
  writer.map(3)
  writer.text('Join').boolean(message.join)
  writer.text('Nodes').signed(message.nodes.length)
  writer.text('UserStateLen').signed(message.userState.length)

  for (const node of message.nodes) {
    writer.map(7)
    writer.text('Addr').rawOrNil(node.address)
    writer.text('Incarnation').unsigned(node.incarnation)
    writer.text('Meta').rawOrNil(node.meta)
    writer.text('Name').text(node.name)
    writer.text('Port').unsigned(node.port)
    writer.text('State').signed(STATES.indexOf(node.state))
    writer.text('Vsn').rawOrNil(node.versions)
  }

  writer.bytes(message.userState)
}

function writeError(writer: MsgpackWriter, message: ErrorResponse): void {
  writer.map(1)
  writer.text('Error').text(message.message)
}

/** Default value of a missing byte field. */
const EMPTY = new Uint8Array(0)
/** Number of version bytes: minimum, maximum and current version, for both the protocol and the delegate. */
const VERSION_COUNT = 6
const UTF8_DECODER = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/**
 * Provides typed access to the fields of a decoded msgpack map. A missing or nil field reads as empty or 0. A field
 * with an invalid value reads as empty and sets `failed`.
 */
class MessageFieldReader {
  readonly #fields: ReadonlyMap<string, MsgpackScalar>
  failed = false

  constructor(fields: ReadonlyMap<string, MsgpackScalar>) {
    this.#fields = fields
  }

  unsigned(name: string, max = 0xffff_ffff): number {
    const value = this.#fields.get(name) ?? this.#getDefault(name, 0)
    if (typeof value === 'number' && value >= 0 && value <= max) return value

    this.failed = true
    return 0
  }

  port(name: string): number {
    return this.unsigned(name, 0xffff)
  }

  boolean(name: string): boolean {
    const value = this.#fields.get(name) ?? this.#getDefault(name, false)
    if (typeof value !== 'boolean') this.failed = true
    return value === true
  }

  raw(name: string): Uint8Array {
    const value = this.#fields.get(name) ?? this.#getDefault(name, EMPTY)
    if (value instanceof Uint8Array) return value.length > 0 ? new Uint8Array(value) : EMPTY

    this.failed = true
    return EMPTY
  }

  text(name: string): string {
    const value = this.#fields.get(name) ?? this.#getDefault(name, EMPTY)
    try {
      if (value instanceof Uint8Array) return value.length === 0 ? '' : UTF8_DECODER.decode(value)
    } catch {
      // The bytes are not valid UTF-8.
    }

    this.failed = true
    return ''
  }

  address(name: string): Uint8Array {
    const address = this.raw(name)
    if (address.length !== 0 && address.length !== 4 && address.length !== 16) this.failed = true
    return address
  }

  versions(): Uint8Array {
    const versions = this.raw('Vsn')
    if (versions.length > 0 && versions.length < VERSION_COUNT) this.failed = true
    return versions.length > VERSION_COUNT ? versions.slice(0, VERSION_COUNT) : versions
  }

  /** Returns `empty` for a missing or nil field, and undefined for a value of a msgpack type that no message uses. */
  #getDefault<T>(name: string, empty: T): T | undefined {
    const hasUnusedType = this.#fields.get(name) === undefined && this.#fields.has(name)
    return hasUnusedType ? undefined : empty
  }
}
