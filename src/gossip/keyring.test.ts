// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { deriveMemberlistKeys, encrypt } from './crypto.ts'
import { KEY_OVERLAP_MS, Keyring } from './keyring.ts'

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

const PEER = '192.0.2.1'
const [OLD_SECRET, NEW_SECRET] = [Buffer.from('old'), Buffer.from('new')]
const [OLD, NEW] = [deriveMemberlistKeys(OLD_SECRET), deriveMemberlistKeys(NEW_SECRET)]

function receive(keyring: Keyring, key: Uint8Array, peer = PEER): boolean {
  return keyring.receive(encrypt(Uint8Array.of(1), { key, additional }), additional, peer) !== null
}

for (const { form, otherForm } of [
  { form: 'padded', otherForm: 'hashed' },
  { form: 'hashed', otherForm: 'padded' },
] as const) {
  test(`Keyring answers a member with the ${form} key if that member has last used it`, () => {
    const keyring = new Keyring(OLD_SECRET, new SimClock())

    assert.ok(receive(keyring, OLD[otherForm]))
    assert.ok(receive(keyring, OLD[form]))
    assert.ok(receive(keyring, OLD[otherForm], '192.0.2.2'))
    assert.ok(!receive(keyring, NEW[otherForm]))

    assert.deepEqual(keyring.listPacketKeys(PEER, { mayBeUpstream: true }), [OLD[form]])
    assert.deepEqual(keyring.listStreamKeys(PEER), [OLD[form], OLD[otherForm]])
    assert.deepEqual(keyring.sendKey, OLD.padded)
  })

  test(`Keyring uses the old ${form} key for a member that has no other, until that key expires`, async () => {
    const clock = new SimClock()
    const keyring = new Keyring(OLD_SECRET, clock)
    keyring.replace(NEW_SECRET)
    receive(keyring, NEW.padded, '192.0.2.2')

    await clock.advance(KEY_OVERLAP_MS - 1)
    assert.ok(receive(keyring, OLD[form]))
    assert.deepEqual(keyring.listPacketKeys(PEER, { mayBeUpstream: true }), [OLD[form], NEW[form]])
    assert.deepEqual(keyring.listStreamKeys(PEER)[0], OLD[form])

    await clock.advance(1)
    assert.ok(!receive(keyring, OLD[form]))
    assert.deepEqual(keyring.listPacketKeys(PEER, { mayBeUpstream: true }), [NEW[form]])
    assert.deepEqual(keyring.listStreamKeys(PEER), [NEW.padded, NEW.hashed])
  })
}

test('Keyring notices a change of the secret after its 32nd byte', () => {
  const keyring = new Keyring(Buffer.from(`${'x'.repeat(32)}old`), new SimClock())

  assert.equal(keyring.replace(Buffer.from(`${'x'.repeat(32)}old`)), false)
  assert.equal(keyring.replace(Buffer.from(`${'x'.repeat(32)}new`)), true)
})
