// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from './codec/codec.ts'
import { INITIAL_DIALECT } from './codec/message.ts'
import { Counting, type OnMessage } from './session-counters.ts'

const KEEPALIVE = { type: 'keepalive' } as const
const BYTES = encode(KEEPALIVE, INITIAL_DIALECT)
const MALFORMED = { malformed: { code: 1, subcode: 2, data: new Uint8Array(0), why: 'too short' } }

test('BgpSessionCounters counts messages by type and direction, and malformed messages separately', () => {
  const counting = new Counting()
  counting.sent(BYTES)
  counting.received(KEEPALIVE)
  counting.received(MALFORMED)
  const { sent, received, malformed } = counting.counters
  assert.deepEqual([sent.keepalive, received.keepalive, malformed], [1, 1, 1])
})

test('BgpSessionCounters keeps the reason for the last session loss despite later failed attempts', () => {
  const counting = new Counting()
  const [lost, refused] = [
    { why: 'maximum number of prefixes reached', atMs: 1 },
    { why: 'connection refused', atMs: 2 },
  ]
  counting.ended('failed', refused)
  assert.deepEqual([counting.lastDown, counting.lastError], [null, refused])
  counting.ended('down', lost)
  counting.ended('failed', refused)
  assert.deepEqual([counting.lastDown, counting.lastError], [lost, refused])
})

test('BgpSessionCounters passes each message to its observer once', () => {
  const seen: Parameters<OnMessage>[] = []
  const counting = new Counting((...message) => seen.push(message))
  counting.sent(BYTES)
  counting.received(KEEPALIVE)
  counting.received(MALFORMED)
  assert.deepEqual(seen, [
    ['sent', BYTES],
    ['received', KEEPALIVE],
    ['received', MALFORMED],
  ])
})
