// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  BGP_TEST_VECTORS,
  frameBgpMessage,
  prependBgpMarker,
} from '../../../test/framework/builders/bgp/bgp-vectors.ts'
import { encodeHex } from '../../net/mac-and-hex.ts'
import { BgpMessageFramer } from './framer.ts'
import type { MalformedMessage } from './message-types.ts'

const STANDARD_MAX_BYTES = 4096

/** Returns all buffered messages as hex, followed by the error that ended the stream, if any. */
function drain(framer: BgpMessageFramer, maxBytes = STANDARD_MAX_BYTES): (string | MalformedMessage)[] {
  const found: (string | MalformedMessage)[] = []
  for (let next = framer.next(maxBytes); next !== null; next = framer.next(maxBytes)) {
    if (!(next instanceof Uint8Array)) return [...found, next]
    found.push(encodeHex(next))
  }
  return found
}

const messages = BGP_TEST_VECTORS.map(({ hex }) => encodeHex(prependBgpMarker(hex)))
const stream = Uint8Array.from(Buffer.from(messages.join(''), 'hex'))

for (const size of [1, 2, 18, 19, 20, 4095, 65_536]) {
  test(`BgpMessageFramer reassembles messages from chunks of ${size} bytes`, () => {
    const framer = new BgpMessageFramer()
    const found: (string | MalformedMessage)[] = []
    for (let at = 0; at < stream.length; at += size) {
      framer.push(stream.slice(at, at + size))
      found.push(...drain(framer))
    }
    assert.deepEqual(found, messages)
    assert.equal(framer.pendingBytes, 0)
  })
}

test('BgpMessageFramer returns null until a message that is split at any byte is complete', () => {
  const [message = ''] = messages
  for (let cut = 0; cut < message.length / 2; cut++) {
    const framer = new BgpMessageFramer()
    framer.push(stream.slice(0, cut))
    assert.equal(framer.next(STANDARD_MAX_BYTES), null)
    framer.push(stream.slice(cut))
    assert.deepEqual(drain(framer), messages)
  }
})

test('BgpMessageFramer splits a TCP segment that contains 1,000 BGP messages', () => {
  const framer = new BgpMessageFramer()
  const keepalive = frameBgpMessage(4, '')
  framer.push(Buffer.concat(Array.from({ length: 1000 }, () => keepalive)))
  assert.deepEqual(
    drain(framer),
    Array.from({ length: 1000 }, () => encodeHex(keepalive)),
  )
})

test("BgpMessageFramer overwrites neither pending bytes nor the caller's buffers", () => {
  const framer = new BgpMessageFramer()
  const first = stream.slice(0, 30)
  framer.push(first)
  framer.push(stream.slice(30, 60))
  framer.push(stream.slice(60))
  assert.deepEqual(first, stream.slice(0, 30))
  assert.deepEqual(drain(framer), messages)
})

test('BgpMessageFramer buffers at most twice the size of a message that arrives byte by byte', () => {
  const framer = new BgpMessageFramer()
  const long = frameBgpMessage(2, new Uint8Array(65_535 - 19))
  let found: Uint8Array | MalformedMessage | null = null
  for (const byte of long) {
    assert.equal(found, null)
    framer.push(Uint8Array.of(byte))
    found = framer.next(65_535)
  }
  assert(found instanceof Uint8Array)
  assert.deepEqual(found, long)
  assert(found.buffer.byteLength <= 2 * long.length)
})

const LENGTHS: Readonly<{ name: string; length: number; maxBytes: number; waits: boolean }>[] = [
  { name: '0', length: 0, maxBytes: STANDARD_MAX_BYTES, waits: false },
  { name: '18', length: 18, maxBytes: STANDARD_MAX_BYTES, waits: false },
  { name: '4096', length: 4096, maxBytes: STANDARD_MAX_BYTES, waits: true },
  { name: '4097', length: 4097, maxBytes: STANDARD_MAX_BYTES, waits: false },
  { name: '4097 with extended messages', length: 4097, maxBytes: 65_535, waits: true },
  { name: '65535', length: 65_535, maxBytes: STANDARD_MAX_BYTES, waits: false },
  { name: '65535 with extended messages', length: 65_535, maxBytes: 65_535, waits: true },
]
for (const { name, length, maxBytes, waits } of LENGTHS) {
  test(`BgpMessageFramer given a header with length ${name} ${waits ? 'waits for the body' : 'reports an error without waiting for the body'}`, () => {
    const framer = new BgpMessageFramer()
    framer.push(Uint8Array.of(...new Uint8Array(16).fill(255), length >> 8, length & 255, 2))
    const next = framer.next(maxBytes)
    if (waits) assert.equal(next, null)
    else assert(next !== null && 'malformed' in next && next.malformed.subcode === 2)
  })
}

test('BgpMessageFramer keeps returning the error after an invalid marker', () => {
  const framer = new BgpMessageFramer()
  framer.push(stream.slice(1))
  for (let times = 0; times < 2; times++) {
    const next = framer.next(STANDARD_MAX_BYTES)
    assert(next !== null && 'malformed' in next && next.malformed.subcode === 1)
    framer.push(stream)
  }
})

test('BgpMessageFramer allows the maximum size to change between two messages of one segment', () => {
  const framer = new BgpMessageFramer()
  framer.push(Buffer.concat([frameBgpMessage(4, ''), frameBgpMessage(2, new Uint8Array(5000))]))
  assert(framer.next(STANDARD_MAX_BYTES) instanceof Uint8Array)
  assert(framer.next(65_535) instanceof Uint8Array)
})
