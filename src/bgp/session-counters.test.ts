// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeBgpMessage } from './codec/codec.ts'
import { INITIAL_CODEC_OPTIONS } from './codec/message-types.ts'
import { type BgpMessageObserver, BgpSessionCounters } from './session-counters.ts'

const KEEPALIVE = { type: 'keepalive' } as const
const BYTES = encodeBgpMessage(KEEPALIVE, INITIAL_CODEC_OPTIONS)
const MALFORMED = { malformed: { code: 1, subcode: 2, data: new Uint8Array(0), reason: 'too short' } }

test('BgpSessionCounters counts messages by type and direction, and malformed messages separately', () => {
  const counters = new BgpSessionCounters()
  counters.sent(BYTES)
  counters.received(KEEPALIVE)
  counters.received(MALFORMED)
  const { sent, received, malformed } = counters.counters
  assert.deepEqual([sent.keepalive, received.keepalive, malformed], [1, 1, 1])
})

test('BgpSessionCounters keeps the reason for the last session loss despite later failed attempts', () => {
  const counters = new BgpSessionCounters()
  const [lost, refused] = [
    { reason: 'maximum number of prefixes reached', atMs: 1 },
    { reason: 'connection refused', atMs: 2 },
  ]
  counters.recordEnd('failed', refused)
  assert.deepEqual([counters.lastDown, counters.lastError], [null, refused])
  counters.recordEnd('down', lost)
  counters.recordEnd('failed', refused)
  assert.deepEqual([counters.lastDown, counters.lastError], [lost, refused])
})

test('BgpSessionCounters passes each message to its observer once', () => {
  const seen: Parameters<BgpMessageObserver>[] = []
  const counters = new BgpSessionCounters((...message) => seen.push(message))
  counters.sent(BYTES)
  counters.received(KEEPALIVE)
  counters.received(MALFORMED)
  assert.deepEqual(seen, [
    ['sent', BYTES],
    ['received', KEEPALIVE],
    ['received', MALFORMED],
  ])
})

test('BgpSessionCounters remembers the NOTIFICATION that ended a session until the next one is established', () => {
  const counters = new BgpSessionCounters()
  counters.received({ type: 'notification', code: 6, subcode: 1, data: new Uint8Array(), reason: '' })
  counters.recordEnd('down', { reason: 'too many prefixes', atMs: 1 })
  counters.recordEnd('failed', { reason: 'connection refused', atMs: 2 })
  assert.equal(counters.lastError?.afterNotification, 'too many prefixes')
  counters.recordUp()
  counters.received(KEEPALIVE)
  counters.recordEnd('down', { reason: 'the hold timer expired', atMs: 3 })
  counters.recordEnd('failed', { reason: 'connection refused', atMs: 4 })
  assert.equal(counters.lastError?.afterNotification, undefined)
})

for (const direction of ['received', 'sent']) {
  test(`BgpSessionCounters remembers a NOTIFICATION that was ${direction} in an attempt, while the peer refuses further ones`, () => {
    const counters = new BgpSessionCounters()
    const notification = { type: 'notification', code: 2, subcode: 2, data: new Uint8Array(), reason: '' } as const
    if (direction === 'received') counters.received(notification)
    else counters.sent(Uint8Array.of(...new Uint8Array(18), 3, 2, 2))

    counters.recordEnd('failed', { reason: 'bad peer AS', atMs: 1 })
    assert.equal(counters.lastError?.afterNotification, undefined)

    counters.sent(Uint8Array.of(...new Uint8Array(18), 3, 6, 6))
    counters.recordEnd('failed', { reason: 'retrying with more capabilities', atMs: 2 })
    counters.received({ ...notification, code: 6, subcode: 5 })
    counters.recordEnd('failed', { reason: 'connection rejected', atMs: 3 })
    assert.equal(counters.lastError?.afterNotification, 'bad peer AS')

    counters.recordUp()
    counters.recordEnd('down', { reason: 'connection reset', atMs: 4 })
    assert.equal(counters.lastError?.afterNotification, undefined)
  })
}
