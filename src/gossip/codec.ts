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
  const unpacked = decodeMsgpackMap(bytes, 1)
  if (typeof unpacked === 'string') return { malformed: unpacked }

  const fields = new MessageFieldReader(unpacked.fields)
  const message = read(fields)
  return fields.failed ? { malformed: 'wrongField' } : message
}

const READERS = new Map<number, (fields: MessageFieldReader) => GossipMessage>([
  [MESSAGE_TYPE_CODES.ping, readPing],
  [MESSAGE_TYPE_CODES.indirectPing, readIndirectPing],
  [MESSAGE_TYPE_CODES.ack, (f) => ({ type: 'ack', sequence: f.unsigned('SeqNo'), payload: f.raw('Payload') })],
  [MESSAGE_TYPE_CODES.nack, (f) => ({ type: 'nack', sequence: f.unsigned('SeqNo') })],
  [MESSAGE_TYPE_CODES.suspect, (f) => ({ type: 'suspect', ...readSuspectOrDead(f) })],
  [MESSAGE_TYPE_CODES.alive, (f) => ({ type: 'alive', node: f.text('Node'), ...readMember(f) })],
  [MESSAGE_TYPE_CODES.dead, (f) => ({ type: 'dead', ...readSuspectOrDead(f) })],
  [MESSAGE_TYPE_CODES.error, (f) => ({ type: 'error', message: f.text('Error') })],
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
  const unpacked = decodeMsgpackMap(bytes, 1)
  if (typeof unpacked === 'string') return { malformed: unpacked }

  const fields = new MessageFieldReader(unpacked.fields)
  const nodeCount = fields.unsigned('Nodes')
  const userStateBytes = fields.unsigned('UserStateLen')
  const join = fields.boolean('Join')

  if (fields.failed) return { malformed: 'wrongField' }
  if (nodeCount > MAX_PUSH_PULL_MEMBER_STATES) return { malformed: 'tooLarge' }
  return { nodeCount, userStateBytes, join, end: unpacked.end }
}

/**
 * Decodes the header of a memberlist user message in a TCP stream. Returns the payload length in bytes and the offset
 * at which the payload starts.
 */
export function decodeUserMessageHeader(bytes: Uint8Array): { userBytes: number; end: number } | MalformedGossip {
  const unpacked = decodeMsgpackMap(bytes, 1)
  if (typeof unpacked === 'string') return { malformed: unpacked }

  const fields = new MessageFieldReader(unpacked.fields)
  const userBytes = fields.unsigned('UserMsgLen')
  return fields.failed ? { malformed: 'wrongField' } : { userBytes, end: unpacked.end }
}

/**
 * Decodes a push/pull message, skipping nodes that have no name or an invalid field. Members relay the states that they
 * received, so one invalid node must not prevent this member from learning about the others.
 */
function decodePushPull(bytes: Uint8Array): PushPullMessage | MalformedGossip {
  const header = decodePushPullHeader(bytes)
  if ('malformed' in header) return header

  const nodes: PushPullMemberState[] = []
  let at = header.end
  for (let left = header.nodeCount; left > 0; left--) {
    const unpacked = decodeMsgpackMap(bytes, at)
    if (typeof unpacked === 'string') return { malformed: unpacked }
    const node = readRemoteState(new MessageFieldReader(unpacked.fields))
    if (node !== null) nodes.push(node)
    at = unpacked.end
  }

  if (header.userStateBytes > bytes.length - at) return { malformed: 'truncated' }
  const userState = header.userStateBytes === 0 ? EMPTY : new Uint8Array(bytes.subarray(at, at + header.userStateBytes))
  return { type: 'pushPull', nodes, userState, join: header.join }
}

function readRemoteState(fields: MessageFieldReader): PushPullMemberState | null {
  const state = STATES[fields.unsigned('State', STATES.length - 1)] ?? 'alive'
  const node = { name: fields.text('Name'), ...readMember(fields), state }
  return fields.failed || node.name === '' ? null : node
}

/** Encodes one memberlist message with its type byte. Numbers and addresses must fit their fields. */
export function encodeGossipMessage(message: GossipMessage): Uint8Array {
  const packer = new MsgpackWriter().byte(MESSAGE_TYPE_CODES[message.type])

  switch (message.type) {
    case 'ping':
      return writePing(packer, message).finish()
    case 'indirectPing':
      return writeIndirectPing(packer, message).finish()
    case 'ack':
      packer.map(2).text('Payload').rawOrNil(message.payload)
      return packer.text('SeqNo').unsigned(message.sequence).finish()
    case 'nack':
      return packer.map(1).text('SeqNo').unsigned(message.sequence).finish()
    case 'suspect':
    case 'dead':
      return writeSuspectOrDead(packer, message).finish()
    case 'alive':
      return writeAlive(packer, message).finish()
    case 'user':
      return packer.bytes(message.bytes).finish()
    case 'pushPull':
      return writePushPull(packer, message).finish()
    case 'error':
      return writeError(packer, message).finish()
  }
}

/** Returns the number of non-empty source fields. Empty fields are omitted, as with Go's `omitempty`. */
function countSourceFields(message: PingMessage | IndirectPingMessage): number {
  return Number(message.sourceAddress.length > 0) + Number(message.sourceNode !== '') + Number(message.sourcePort > 0)
}

function writeSource(packer: MsgpackWriter, message: PingMessage | IndirectPingMessage): MsgpackWriter {
  if (message.sourceAddress.length > 0) packer.text('SourceAddr').raw(message.sourceAddress)
  if (message.sourceNode !== '') packer.text('SourceNode').text(message.sourceNode)
  if (message.sourcePort > 0) packer.text('SourcePort').unsigned(message.sourcePort)
  return packer
}

function writePing(packer: MsgpackWriter, message: PingMessage): MsgpackWriter {
  packer
    .map(2 + countSourceFields(message))
    .text('Node')
    .text(message.node)
  return writeSource(packer.text('SeqNo').unsigned(message.sequence), message)
}

function writeIndirectPing(packer: MsgpackWriter, message: IndirectPingMessage): MsgpackWriter {
  packer
    .map(5 + countSourceFields(message))
    .text('Nack')
    .boolean(message.nack)
    .text('Node')
    .text(message.node)
  packer.text('Port').unsigned(message.port).text('SeqNo').unsigned(message.sequence)
  return writeSource(packer, message).text('Target').rawOrNil(message.target)
}

function writeSuspectOrDead(packer: MsgpackWriter, message: SuspectMessage | DeadMessage): MsgpackWriter {
  packer.map(3).text('From').text(message.from).text('Incarnation').unsigned(message.incarnation)
  return packer.text('Node').text(message.node)
}

function writeAlive(packer: MsgpackWriter, message: AliveMessage): MsgpackWriter {
  packer.map(6).text('Addr').rawOrNil(message.address).text('Incarnation').unsigned(message.incarnation)
  packer.text('Meta').rawOrNil(message.meta).text('Node').text(message.node)
  return packer.text('Port').unsigned(message.port).text('Vsn').rawOrNil(message.versions)
}

function writePushPull(packer: MsgpackWriter, message: PushPullMessage): MsgpackWriter {
  packer.map(3).text('Join').boolean(message.join).text('Nodes').signed(message.nodes.length)
  packer.text('UserStateLen').signed(message.userState.length)
  for (const node of message.nodes) {
    packer.map(7).text('Addr').rawOrNil(node.address).text('Incarnation').unsigned(node.incarnation)
    packer.text('Meta').rawOrNil(node.meta).text('Name').text(node.name).text('Port').unsigned(node.port)
    packer.text('State').signed(STATES.indexOf(node.state)).text('Vsn').rawOrNil(node.versions)
  }
  return packer.bytes(message.userState)
}

function writeError(packer: MsgpackWriter, message: ErrorResponse): MsgpackWriter {
  return packer.map(1).text('Error').text(message.message)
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
    if (!(value instanceof Uint8Array)) this.failed = true
    else if (value.length > 0) return new Uint8Array(value)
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
    return this.#fields.get(name) === undefined && this.#fields.has(name) ? undefined : empty
  }
}
