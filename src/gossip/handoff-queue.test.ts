// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReceivedUpdateQueue } from './dispatcher.ts'
import type { MemberUpdate } from './membership-state.ts'

function buildSuspect(node: string): MemberUpdate {
  return { type: 'suspect', incarnation: 1, node, from: 'a' }
}

function buildAlive(node: string): MemberUpdate {
  const none = new Uint8Array(0)
  return { type: 'alive', incarnation: 1, node, address: none, port: 1, meta: none, versions: none }
}

test('the queue of received gossip messages returns alive messages before other updates, newest first', () => {
  const queue = new ReceivedUpdateQueue(9)
  for (const update of [buildSuspect('1'), buildAlive('2'), buildSuspect('3'), buildAlive('4')]) queue.enqueue(update)
  const order = Array.from({ length: 5 }, () => queue.dequeue()?.node)
  assert.deepEqual(order, ['4', '2', '3', '1', undefined])
})

test('the queue of received gossip messages applies its size limit separately to alive messages and to other updates', () => {
  const queue = new ReceivedUpdateQueue(2)
  const accepted = [buildSuspect('1'), buildSuspect('2'), buildSuspect('3'), buildAlive('4')].map((update) =>
    queue.enqueue(update),
  )
  assert.deepEqual([accepted, queue.size], [[true, true, false, true], 3])
})
