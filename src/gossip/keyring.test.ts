// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encrypt } from './crypto.ts'
import { Keyring } from './keyring.ts'

const additional = new Uint8Array(0)
const buildKey = (byte: number) => new Uint8Array(32).fill(byte)

test('Keyring accepts all three keys if the key changes again before it sends with the second', () => {
  const stoppedClock = { monotonicMs: () => 0, wallMs: () => 0, after: () => ({ cancel() {} }) }
  const keyring = new Keyring(buildKey(1), stoppedClock)

  keyring.replace(buildKey(2))
  keyring.replace(buildKey(3))

  for (const byte of [1, 2, 3]) {
    const message = encrypt(Uint8Array.of(byte), { key: buildKey(byte), additional })
    assert.equal(keyring.receive(message, additional)?.[0], byte)
  }
  assert.deepEqual(keyring.sendKey, buildKey(3))
})
