// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broadcasts, retransmitLimit } from './broadcasts.ts'

const LIMITS: readonly (readonly [number, number])[] = [
  [1, 4],
  [9, 4],
  [10, 8],
  [99, 8],
  [100, 12],
  [1_000, 16],
]

for (const [members, limit] of LIMITS) {
  test(`computeRetransmitLimit returns ${limit} transmissions for a cluster of ${members} members`, () =>
    assert.equal(retransmitLimit(4, members), limit))
}

const WIDE = { roomBytes: 1_400, overheadBytes: 2, most: 255 }

/** Returns a message that consists of one repeated letter. */
function message(letter: string, length = 10): Uint8Array {
  return Buffer.alloc(length, letter)
}

function letters(taken: readonly Uint8Array[]): string {
  return taken.map((bytes) => String.fromCharCode(bytes[0] ?? 0)).join('')
}

test('BroadcastQueue sends the least-transmitted messages first, newest first among equals, until the retransmit limit', () => {
  const queue = new Broadcasts()
  for (const letter of 'abc') queue.queue(letter, message(letter))
  assert.equal(letters(queue.take({ ...WIDE, roomBytes: 24 }, 2)), 'cb')
  assert.equal(letters(queue.take({ ...WIDE, roomBytes: 24 }, 2)), 'ac')
  assert.equal(letters(queue.take(WIDE, 2)), 'ab')
  assert.deepEqual([letters(queue.take(WIDE, 2)), queue.size], ['', 0])
})

test('BroadcastQueue replaces a queued update with a newer one about the same member', () => {
  const queue = new Broadcasts()
  queue.queue('x', message('o'))
  queue.queue('y', message('y'))
  queue.take(WIDE, 9)
  queue.queue('x', message('n'))
  assert.equal(queue.size, 2)
  assert.deepEqual([letters(queue.take(WIDE, 9)), letters(queue.take(WIDE, 9))], ['ny', 'ny'])
  queue.drop('x')
  assert.deepEqual([queue.has('x'), queue.has('y'), letters(queue.take(WIDE, 9))], [false, true, 'y'])
})

const ROOMS: readonly (readonly [string, number, string])[] = [
  ['none', 0, ''],
  ['neither, if the budget is one byte short', 11, ''],
  ['only the smaller one, if just that fits', 12, 's'],
  ['only the newer one, if both do not fit', 113, 'l'],
  ['both', 114, 'ls'],
]

for (const [name, roomBytes, taken] of ROOMS) {
  test(`BroadcastQueue selects from a 10-byte and a 100-byte message by byte budget: ${name}`, () => {
    const queue = new Broadcasts()
    queue.queue('s', message('s', 10))
    queue.queue('l', message('l', 100))
    assert.equal(letters(queue.take({ ...WIDE, roomBytes }, 9)), taken)
  })
}

test('BroadcastQueue returns at most the 255 messages that a compound packet can hold', () => {
  const queue = new Broadcasts()
  for (let i = 0; i < 300; i++) queue.queue(`m${i}`, message('m', 1))
  assert.equal(queue.take({ roomBytes: 60_000, overheadBytes: 2, most: 255 }, 9).length, 255)
})

test('BroadcastQueue does not leak memory when one member is updated repeatedly and nothing is sent', () => {
  const queue = new Broadcasts()
  const before = process.memoryUsage().heapUsed
  for (let i = 0; i < 200_000; i++) queue.queue('x', message('x', 100))
  assert.equal(queue.size, 1)
  assert.ok(process.memoryUsage().heapUsed - before < 60_000_000)
  assert.equal(letters(queue.take(WIDE, 9)), 'x')
})
