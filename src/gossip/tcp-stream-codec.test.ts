// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  COMPRESSED_STREAMS,
  ENCRYPTED_FRAMES,
  ENCRYPTED_STREAMS,
  MESSAGES,
  SERF_KEY,
  STREAM_KEY_BYTE,
  STREAMS,
} from '../../test/framework/builders/gossip-vectors.ts'
import { decodeHex, encodeHex } from '../net/mac-and-hex.ts'
import { decodeGossipMessage, encodeGossipMessage } from './codec.ts'
import { compressLzw } from './lzw.ts'
import type { GossipMessage, MalformedGossip } from './messages.ts'
import { MsgpackWriter } from './msgpack.ts'
import { encodeGossipStream, GossipStreamReader } from './tcp-stream-codec.ts'
import { encodeLabelHeader, type GossipWireConfig, wrapCompressed } from './udp-packet-codec.ts'

const BARE: GossipWireConfig = { key: null, label: '', compress: true, verifyIncoming: true, verifyOutgoing: true }
const PLAIN: GossipWireConfig = { ...BARE, compress: false }
const SERF: GossipWireConfig = { ...BARE, key: decodeHex(SERF_KEY) }
const getVectorHex = (name: string): string => MESSAGES.find((vector) => vector.name === name)?.hex ?? assert.fail(name)
const THREE = getVectorHex('push/pull of three')
const USER = { type: 'user', bytes: decodeHex('7575757575') } as const
const header = (label: string): string => encodeHex(encodeLabelHeader(label))

function readAll(bytes: Uint8Array, envelope: GossipWireConfig): GossipMessage | MalformedGossip | null {
  return new GossipStreamReader(envelope).push(bytes)
}

/**
 * Feeds the reader one byte at a time. Asserts that the message is returned exactly at the last byte, and nothing
 * afterwards.
 */
function readByteByByte(bytes: Uint8Array, envelope: GossipWireConfig): GossipMessage | MalformedGossip | null {
  const reader = new GossipStreamReader(envelope)
  for (const byte of bytes.subarray(0, -1)) assert.equal(reader.push(Uint8Array.of(byte)), null)
  const result = reader.push(bytes.subarray(-1))
  assert.equal(reader.push(bytes), null)
  return result
}

/** The test vectors, each with the wire settings that were used to encode it. */
const VECTORS: readonly Readonly<{ name: string; hex: string; envelope: GossipWireConfig }>[] = [
  ...STREAMS.map(({ name, hex }) => ({ name: `serf ${name}`, hex, envelope: BARE }) as const),
  ...ENCRYPTED_STREAMS.map(({ name, hex }) => ({ name: `serf, encrypted, ${name}`, hex, envelope: SERF }) as const),
  ...COMPRESSED_STREAMS.map(({ name, hex }) => ({ name, hex, envelope: name === 'push/pull' ? BARE : PLAIN }) as const),
  ...ENCRYPTED_FRAMES.map(({ name, hex }) => {
    const label = name.endsWith('blue') ? 'blue' : ''
    const key = Buffer.alloc(32, STREAM_KEY_BYTE)
    return { name: `encrypted, ${name}`, hex: `${header(label)}${hex}`, envelope: { ...BARE, label, key } } as const
  }),
  ...['ping', 'ack', 'error', 'push/pull without nodes', 'push/pull of four in all states, with user state'].map(
    (name) => ({ name: `plain ${name}`, hex: getVectorHex(name), envelope: PLAIN }) as const,
  ),
]

for (const { name, hex, envelope } of VECTORS) {
  test(`gossip stream codec decodes the vector "${name}" whole and byte by byte, and re-encodes it as memberlist does`, () => {
    const bytes = decodeHex(hex)
    const message = readAll(bytes, envelope)
    assert(message !== null && !('malformed' in message), JSON.stringify(message))
    assert.deepEqual(readByteByByte(bytes, envelope), message)
    const nonceAt = encodeLabelHeader(envelope.label).length + 6
    const again = encodeGossipStream(encodeGossipMessage(message), envelope, {
      nonce: bytes.slice(nonceAt, nonceAt + 12),
    })
    assert.deepEqual(readAll(again, envelope), message)
    // Serf's go-msgpack 0.5 writes lengths as unsigned, and protocol version 1 pads. Both forms are decoded, but the
    // encoder follows memberlist v0.5.1.
    if (!name.startsWith('serf') && !name.includes('protocol 1')) assert.equal(encodeHex(again), hex)
  })
}

test('GossipStreamReader decodes the member lists and user state of captured Serf joins', () => {
  const summaries = STREAMS.map(({ hex }) => {
    const message = readAll(decodeHex(hex), BARE)
    assert(message && 'nodes' in message)
    return [message.nodes.map(({ name, state }) => `${name} ${state}`).join(), message.join, message.userState.length]
  })
  assert.deepEqual(summaries, [
    ['node-2 alive', true, 590],
    ['node-1 alive', true, 590],
    ['node-3 alive', true, 590],
    ['node-2 alive,node-1 alive', true, 598],
  ])
})

/** 21 MiB of zeros, LZW-compressed to a few kilobytes. */
const bombHex = encodeHex(
  new MsgpackWriter()
    .byte(9)
    .map(2)
    .text('Algo')
    .unsigned(0)
    .text('Buf')
    .raw(compressLzw(new Uint8Array(21 * 2 ** 20)))
    .finish(),
)
const wrap = (hex: string): string => encodeHex(wrapCompressed(decodeHex(hex)))
const frame = (plainHex: string): string =>
  encodeHex(encodeGossipStream(decodeHex(plainHex), { ...SERF, compress: false }))
const changed = frame(THREE).replace(/.$/, (digit) => (digit === '0' ? '1' : '0'))
const BLUE: GossipWireConfig = { ...PLAIN, label: 'blue' }
const CASES: readonly Readonly<{ name: string; hex: string; envelope: GossipWireConfig; expected: string | null }>[] = [
  { name: 'nothing', hex: '', envelope: BARE, expected: null },
  {
    name: 'GossipStreamReader rejects a node count above the limit without waiting for the data',
    hex: '0681a54e6f646573d200010000',
    envelope: BARE,
    expected: 'tooLarge',
  },
  {
    name: 'GossipStreamReader waits for more bytes if declared nodes are missing',
    hex: '0681a54e6f64657305',
    envelope: BARE,
    expected: null,
  },
  {
    name: 'GossipStreamReader rejects a compressed push/pull with missing nodes',
    hex: wrap('0681a54e6f64657305'),
    envelope: BARE,
    expected: 'truncated',
  },
  {
    name: 'GossipStreamReader rejects a node count of −1',
    hex: '0681a54e6f646573ff',
    envelope: BARE,
    expected: 'wrongField',
  },
  {
    name: 'GossipStreamReader waits for user state just under 20 MiB',
    hex: '0681ac5573657253746174654c656ed2013fffe0',
    envelope: BARE,
    expected: null,
  },
  {
    name: 'GossipStreamReader rejects a push/pull whose user state takes it over 20 MiB',
    hex: '0681ac5573657253746174654c656ed201400000',
    envelope: BARE,
    expected: 'tooLarge',
  },
  {
    name: 'GossipStreamReader rejects a user state length above 32 bits',
    hex: '0681ac5573657253746174654c656ed3000000ffffffffff',
    envelope: BARE,
    expected: 'wrongField',
  },
  {
    name: 'GossipStreamReader rejects a compressed push/pull with missing user state',
    hex: wrap('0681ac5573657253746174654c656e05'),
    envelope: BARE,
    expected: 'truncated',
  },
  {
    name: 'GossipStreamReader waits for the rest of an incomplete user message',
    hex: '0881aa557365724d73674c656e0575',
    envelope: BARE,
    expected: null,
  },
  {
    name: 'GossipStreamReader rejects a compressed user message that is incomplete',
    hex: wrap('0881aa557365724d73674c656e0575'),
    envelope: BARE,
    expected: 'truncated',
  },
  {
    name: 'GossipStreamReader rejects a user message over 20 MiB',
    hex: '0881aa557365724d73674c656ed27fffffff',
    envelope: BARE,
    expected: 'tooLarge',
  },
  {
    name: 'GossipStreamReader rejects a user message length of −1',
    hex: '0881aa557365724d73674c656eff',
    envelope: BARE,
    expected: 'wrongField',
  },
  { name: 'GossipStreamReader rejects an LZW decompression bomb', hex: bombHex, envelope: BARE, expected: 'tooLarge' },
  {
    name: 'GossipStreamReader rejects invalid LZW data',
    hex: '0982a4416c676f00a3427566a3010203',
    envelope: BARE,
    expected: 'badCompression',
  },
  {
    name: 'GossipStreamReader rejects a compressed message with empty content',
    hex: wrap(''),
    envelope: BARE,
    expected: 'truncated',
  },
  {
    name: 'GossipStreamReader rejects a message that was compressed twice',
    hex: wrap(wrap(THREE)),
    envelope: BARE,
    expected: 'unknownType',
  },
  {
    name: 'GossipStreamReader rejects a compressed payload that declares 4 GiB',
    hex: '0982a4416c676f00a3427566dbffffffff',
    envelope: BARE,
    expected: 'tooLarge',
  },
  {
    name: 'GossipStreamReader rejects a map that declares 4 billion fields',
    hex: '00dfffffffff',
    envelope: BARE,
    expected: 'tooLarge',
  },
  { name: 'GossipStreamReader rejects invalid msgpack', hex: '00c1', envelope: BARE, expected: 'notMsgpack' },
  {
    name: 'GossipStreamReader rejects a number in place of the push/pull header',
    hex: '0605',
    envelope: BARE,
    expected: 'notMsgpack',
  },
  { name: 'GossipStreamReader rejects an unknown message type', hex: '63', envelope: BARE, expected: 'unknownType' },
  {
    name: 'GossipStreamReader rejects a message type that is valid only over UDP',
    hex: getVectorHex('suspect'),
    envelope: BARE,
    expected: 'unknownType',
  },
  { name: 'HTTP', hex: encodeHex(Buffer.from('GET / HTTP/1.1\r\n\r\n')), envelope: BARE, expected: 'unknownType' },
  {
    name: 'GossipStreamReader rejects a stream without the configured label',
    hex: THREE,
    envelope: BLUE,
    expected: 'wrongLabel',
  },
  {
    name: 'GossipStreamReader rejects a different label',
    hex: `${header('grey')}${THREE}`,
    envelope: BLUE,
    expected: 'wrongLabel',
  },
  {
    name: 'GossipStreamReader rejects a label that extends the configured one',
    hex: `${header('blues')}${THREE}`,
    envelope: BLUE,
    expected: 'wrongLabel',
  },
  {
    name: 'GossipStreamReader rejects a label if none is configured',
    hex: `${header('blue')}${THREE}`,
    envelope: PLAIN,
    expected: 'wrongLabel',
  },
  {
    name: 'GossipStreamReader rejects a repeated label header',
    hex: `${header('blue')}${header('blue')}${THREE}`,
    envelope: BLUE,
    expected: 'unknownType',
  },
  { name: 'GossipStreamReader waits for the length byte of a label header', hex: 'f4', envelope: BLUE, expected: null },
  { name: 'GossipStreamReader rejects an empty label', hex: 'f400', envelope: BLUE, expected: 'wrongLabel' },
  {
    name: 'GossipStreamReader rejects a plaintext join if encryption is required',
    hex: THREE,
    envelope: SERF,
    expected: 'notEncrypted',
  },
  {
    name: 'GossipStreamReader rejects an encrypted frame if no key is configured',
    hex: frame(THREE),
    envelope: BARE,
    expected: 'notDecrypted',
  },
  {
    name: 'GossipStreamReader rejects a frame encrypted with another key',
    hex: frame(THREE),
    envelope: { ...SERF, key: Buffer.alloc(16, 9) },
    expected: 'notDecrypted',
  },
  {
    name: 'GossipStreamReader rejects a frame encrypted for another label',
    hex: `${header('blue')}${frame(THREE)}`,
    envelope: { ...SERF, label: 'blue' },
    expected: 'notDecrypted',
  },
  {
    name: 'GossipStreamReader rejects a modified encrypted frame',
    hex: changed,
    envelope: SERF,
    expected: 'notDecrypted',
  },
  {
    name: 'GossipStreamReader rejects an encrypted frame that declares 4 GiB',
    hex: '0affffffff',
    envelope: SERF,
    expected: 'tooLarge',
  },
  {
    name: 'GossipStreamReader rejects an encrypted frame over 20 MiB',
    hex: '0a01400001',
    envelope: SERF,
    expected: 'tooLarge',
  },
  {
    name: 'GossipStreamReader rejects an encrypted frame of length 0',
    hex: '0a00000000',
    envelope: SERF,
    expected: 'notDecrypted',
  },
  {
    name: 'GossipStreamReader rejects an encrypted frame with empty plaintext',
    hex: frame(''),
    envelope: SERF,
    expected: 'truncated',
  },
  {
    name: 'GossipStreamReader rejects nested encrypted frames',
    hex: frame(frame(THREE)),
    envelope: SERF,
    expected: 'unknownType',
  },
]
for (const { name, hex, envelope, expected } of CASES) {
  test(name, () => {
    const result = readAll(decodeHex(hex), envelope)
    assert.deepEqual(result, expected === null ? null : { malformed: expected })
    const reader = new GossipStreamReader(envelope)
    const results = Array.from(decodeHex(hex.slice(0, 2000)), (byte) => reader.push(Uint8Array.of(byte)))
    if (hex.length <= 2000) assert.deepEqual(results.find((one) => one !== null) ?? null, result, 'byte by byte')
  })
}

test('GossipStreamReader accepts an unencrypted memberlist push/pull if verifyIncoming is off', () => {
  assert.deepEqual(readAll(decodeHex(THREE), { ...SERF, verifyIncoming: false }), decodeGossipMessage(decodeHex(THREE)))
})

test('gossip stream codec omits the label header from a response, as memberlist does, but authenticates the label', () => {
  const message = encodeGossipMessage({ type: 'ack', sequence: 7, payload: new Uint8Array(0) })
  for (const envelope of [BLUE, { ...BLUE, key: decodeHex(SERF_KEY) }]) {
    const result = encodeGossipStream(message, envelope, { isResponse: true })
    assert.notEqual(result[0], 244)
    const read = new GossipStreamReader(envelope, { isResponse: true }).push(result)
    assert.deepEqual(read, decodeGossipMessage(message))
    assert.deepEqual(new GossipStreamReader(envelope).push(result), { malformed: 'wrongLabel' })
  }
  const key = decodeHex(SERF_KEY)
  const sealed = encodeGossipStream(message, { ...BLUE, key }, { isResponse: true })
  const red = new GossipStreamReader({ ...BLUE, key, label: 'red' }, { isResponse: true })
  assert.deepEqual(red.push(sealed), { malformed: 'notDecrypted' })
})

test('GossipStreamReader ignores bytes after the message', () => {
  assert.deepEqual(
    readAll(decodeHex(`${getVectorHex('ping')}ffff`), BARE),
    decodeGossipMessage(decodeHex(getVectorHex('ping'))),
  )
})

test('gossip stream codec round-trips a user message', () => {
  for (const envelope of [BARE, PLAIN, SERF, { ...SERF, label: 'blue' }]) {
    assert.deepEqual(readByteByByte(encodeGossipStream(encodeGossipMessage(USER), envelope), envelope), USER)
  }
})

test('GossipStreamReader accepts a message of exactly maxBytes and rejects a larger one', () => {
  const message = encodeGossipMessage({ type: 'pushPull', nodes: [], userState: new Uint8Array(5000), join: false })
  const read = (maxBytes: number, envelope: GossipWireConfig) =>
    new GossipStreamReader(envelope, { maxBytes }).push(encodeGossipStream(message, envelope))
  assert.deepEqual(read(message.length, PLAIN), decodeGossipMessage(message))
  assert.deepEqual(read(message.length - 1, PLAIN), { malformed: 'tooLarge' })
  assert.deepEqual(read(message.length - 1, BARE), { malformed: 'tooLarge' })
  assert.deepEqual(read(message.length, { ...BARE, label: 'x'.repeat(255) }), decodeGossipMessage(message))
})

test('GossipStreamReader rejects an endless message when it reaches maxBytes', () => {
  const reader = new GossipStreamReader(PLAIN, { maxBytes: 100_000 })
  const results = [reader.push(decodeHex('0682a54e6f6465730aa16187'))]
  for (let pushed = 0; pushed < 30 && results.at(-1) === null; pushed++) {
    results.push(reader.push(Buffer.alloc(10_000, 0x91)))
  }
  assert.deepEqual(results.at(-1), { malformed: 'tooLarge' })
  assert(results.length <= 13)
})
