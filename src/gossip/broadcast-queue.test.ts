// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BroadcastQueue, computeRetransmitLimit } from './broadcast-queue.ts'

const LIMITS: readonly Readonly<{ members: number; limit: number }>[] = [
  { members: 1, limit: 4 },
  { members: 9, limit: 4 },
  { members: 10, limit: 8 },
  { members: 99, limit: 8 },
  { members: 100, limit: 12 },
  { members: 1_000, limit: 16 },
]

for (const { members, limit } of LIMITS) {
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

const BUDGET_CASES: readonly Readonly<{ name: string; budgetBytes: number; expected: string }>[] = [
  { name: 'none', budgetBytes: 0, expected: '' },
  { name: 'neither, if the budget is one byte short', budgetBytes: 11, expected: '' },
  { name: 'only the smaller one, if just that fits', budgetBytes: 12, expected: 's' },
  { name: 'only the newer one, if both do not fit', budgetBytes: 113, expected: 'l' },
  { name: 'both', budgetBytes: 114, expected: 'ls' },
]

for (const { name, budgetBytes, expected } of BUDGET_CASES) {
  test(`the gossip broadcast queue chooses between a 10-byte and a 100-byte message according to the space left: ${name}`, () => {
    const queue = new BroadcastQueue()
    queue.enqueue('s', buildMessage('s', 10))
    queue.enqueue('l', buildMessage('l', 100))
    assert.equal(getFirstLetters(queue.takeBatch({ ...LARGE_BUDGET, budgetBytes }, 9)), expected)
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
