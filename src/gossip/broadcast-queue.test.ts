// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BroadcastQueue, computeRetransmitLimit } from './broadcast-queue.ts'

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
    assert.equal(computeRetransmitLimit(4, members), limit))
}

const LARGE_BUDGET = { budgetBytes: 1_400, overheadBytes: 2, maxMessages: 255 }

/** Returns a message that consists of one repeated letter. */
function buildMessage(letter: string, length = 10): Uint8Array {
  return Buffer.alloc(length, letter)
}

function getFirstLetters(taken: readonly Uint8Array[]): string {
  return taken.map((bytes) => String.fromCharCode(bytes[0] ?? 0)).join('')
}

test('BroadcastQueue sends the least-transmitted messages first, newest first among equals, until the retransmit limit', () => {
  const queue = new BroadcastQueue()
  for (const letter of 'abc') queue.enqueue(letter, buildMessage(letter))
  assert.equal(getFirstLetters(queue.takeBatch({ ...LARGE_BUDGET, budgetBytes: 24 }, 2)), 'cb')
  assert.equal(getFirstLetters(queue.takeBatch({ ...LARGE_BUDGET, budgetBytes: 24 }, 2)), 'ac')
  assert.equal(getFirstLetters(queue.takeBatch(LARGE_BUDGET, 2)), 'ab')
  assert.deepEqual([getFirstLetters(queue.takeBatch(LARGE_BUDGET, 2)), queue.size], ['', 0])
})

test('BroadcastQueue replaces a queued update with a newer one about the same member', () => {
  const queue = new BroadcastQueue()
  queue.enqueue('x', buildMessage('o'))
  queue.enqueue('y', buildMessage('y'))
  queue.takeBatch(LARGE_BUDGET, 9)
  queue.enqueue('x', buildMessage('n'))
  assert.equal(queue.size, 2)
  assert.deepEqual(
    [getFirstLetters(queue.takeBatch(LARGE_BUDGET, 9)), getFirstLetters(queue.takeBatch(LARGE_BUDGET, 9))],
    ['ny', 'ny'],
  )
  queue.drop('x')
  assert.deepEqual(
    [queue.has('x'), queue.has('y'), getFirstLetters(queue.takeBatch(LARGE_BUDGET, 9))],
    [false, true, 'y'],
  )
})

const BUDGET_CASES: readonly (readonly [string, number, string])[] = [
  ['none', 0, ''],
  ['neither, if the budget is one byte short', 11, ''],
  ['only the smaller one, if just that fits', 12, 's'],
  ['only the newer one, if both do not fit', 113, 'l'],
  ['both', 114, 'ls'],
]

for (const [name, budgetBytes, taken] of BUDGET_CASES) {
  test(`BroadcastQueue selects from a 10-byte and a 100-byte message by byte budget: ${name}`, () => {
    const queue = new BroadcastQueue()
    queue.enqueue('s', buildMessage('s', 10))
    queue.enqueue('l', buildMessage('l', 100))
    assert.equal(getFirstLetters(queue.takeBatch({ ...LARGE_BUDGET, budgetBytes }, 9)), taken)
  })
}

test('BroadcastQueue returns at most the 255 messages that a compound packet can hold', () => {
  const queue = new BroadcastQueue()
  for (let i = 0; i < 300; i++) queue.enqueue(`m${i}`, buildMessage('m', 1))
  assert.equal(queue.takeBatch({ budgetBytes: 60_000, overheadBytes: 2, maxMessages: 255 }, 9).length, 255)
})

test('BroadcastQueue does not leak memory when one member is updated repeatedly and nothing is sent', () => {
  const queue = new BroadcastQueue()
  const before = process.memoryUsage().heapUsed
  for (let i = 0; i < 200_000; i++) queue.enqueue('x', buildMessage('x', 100))
  assert.equal(queue.size, 1)
  assert.ok(process.memoryUsage().heapUsed - before < 60_000_000)
  assert.equal(getFirstLetters(queue.takeBatch(LARGE_BUDGET, 9)), 'x')
})
