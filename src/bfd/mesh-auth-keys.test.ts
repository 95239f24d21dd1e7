// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import { encodeHex } from '../net/mac-and-hex.ts'
import { deriveBfdAuthKeys } from './mesh-sessions.ts'

const GOSSIP_KEY = Uint8Array.of(1, 2, 3)

test("deriveBfdAuthKeys gives one speaker a send key that equals the other speaker's receive key", () => {
  const [a, b] = [deriveBfdAuthKeys(GOSSIP_KEY, 'a', 'b'), deriveBfdAuthKeys(GOSSIP_KEY, 'b', 'a')]
  assert.deepEqual([a.sendKey, a.receiveKey], [b.receiveKey, b.sendKey])
  const expected = createHmac('sha256', GOSSIP_KEY).update('metallb-ts speaker watch 2 a b').digest().subarray(0, 16)
  assert.equal(encodeHex(a.sendKey), encodeHex(expected))
})

test('deriveBfdAuthKeys derives distinct keys for each direction, process and gossip key', () => {
  const keyPairs = [
    deriveBfdAuthKeys(GOSSIP_KEY, 'a', 'b'),
    deriveBfdAuthKeys(GOSSIP_KEY, 'a', 'c'),
    deriveBfdAuthKeys(GOSSIP_KEY, 'c', 'b'),
    deriveBfdAuthKeys(Uint8Array.of(1, 2, 4), 'a', 'b'),
    deriveBfdAuthKeys(null, 'a', 'b'),
  ]
  const keys = keyPairs.flatMap(({ sendKey, receiveKey }) => [encodeHex(sendKey), encodeHex(receiveKey)])
  assert.equal(new Set(keys).size, 10)
  assert.ok(keys.every((key) => key.length === 32))
})
