// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import { toHex } from '../lib/bytes.ts'
import { sealOf } from './watches.ts'

const RING = Uint8Array.of(1, 2, 3)

test("deriveBfdAuthKeys gives one speaker a send key that equals the other speaker's receive key", () => {
  const [a, b] = [sealOf(RING, 'a', 'b'), sealOf(RING, 'b', 'a')]
  assert.deepEqual([a.sendKey, a.receiveKey], [b.receiveKey, b.sendKey])
  const expected = createHmac('sha256', RING).update('metallb-ts speaker watch 2 a b').digest().subarray(0, 16)
  assert.equal(toHex(a.sendKey), toHex(expected))
})

test('deriveBfdAuthKeys derives distinct keys for each direction, process and gossip key', () => {
  const seals = [
    sealOf(RING, 'a', 'b'),
    sealOf(RING, 'a', 'c'),
    sealOf(RING, 'c', 'b'),
    sealOf(Uint8Array.of(1, 2, 4), 'a', 'b'),
    sealOf(null, 'a', 'b'),
  ]
  const keys = seals.flatMap(({ sendKey, receiveKey }) => [toHex(sendKey), toHex(receiveKey)])
  assert.equal(new Set(keys).size, 10)
  assert.ok(keys.every((key) => key.length === 32))
})
