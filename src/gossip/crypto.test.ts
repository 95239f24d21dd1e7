// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LABELLED_PACKETS, MESSAGES, PACKET_KEY_BYTE } from '../../test/framework/builders/gossip-vectors.ts'
import { decodeHex, encodeHex } from '../net/mac-and-hex.ts'
import { decrypt, deriveMemberlistKeys, ENCRYPTION_OVERHEAD_BYTES, encrypt } from './crypto.ts'

const LABEL = Buffer.from('blue')
const HEADER_BYTES = 2 + LABEL.length
const plainHex = MESSAGES[0]?.hex ?? ''

for (const { name, hex } of LABELLED_PACKETS.filter((vector) => vector.name.startsWith('version'))) {
  const encrypted = decodeHex(hex).subarray(HEADER_BYTES)
  const keyBytes = Number(/(\d+) bytes/.exec(name)?.[1])
  const params = { key: Buffer.alloc(keyBytes, PACKET_KEY_BYTE), additional: LABEL }

  test(`gossip encryption decrypts and reproduces memberlist's ciphertext for "${name}"`, () => {
    const plain = decrypt(encrypted, params)
    assert(plain)
    assert.equal(encodeHex(plain), plainHex)
    const version = encrypted[0] === 0 ? 0 : 1
    assert.deepEqual(encrypt(plain, params, { version, nonce: encrypted.slice(1, 13) }), Buffer.from(encrypted))
  })

  test(`gossip decryption rejects truncated or modified input and a wrong key or label for the test vector "${name}"`, () => {
    for (let at = 0; at < encrypted.length; at++) {
      assert.equal(decrypt(encrypted.subarray(0, at), params), null)
      const changed = Uint8Array.from(encrypted)
      // Do not flip the lowest bit: the version byte is not authenticated, so a version 0 message would decrypt as
      // version 1, padding included.
      changed[at] = (changed[at] ?? 0) ^ 0x02
      assert.equal(decrypt(changed, params), null)
    }
    assert.equal(decrypt(encrypted, { ...params, additional: Buffer.from('red') }), null)
    assert.equal(decrypt(encrypted, { ...params, key: Buffer.alloc(keyBytes, 1) }), null)
  })
}

const key = Buffer.alloc(32, 7)
const params = { key, additional: LABEL }

test('gossip encryption and decryption round-trip an empty plaintext', () => {
  const encrypted = encrypt(new Uint8Array(0), params)
  assert.equal(encrypted.length, ENCRYPTION_OVERHEAD_BYTES)
  assert.deepEqual(decrypt(encrypted, params), Buffer.alloc(0))
})

test('gossip encryption uses a different nonce for each message', () => {
  const nonces = Array.from({ length: 100 }, () => encodeHex(encrypt(LABEL, params).subarray(1, 13)))
  assert.equal(new Set(nonces).size, 100)
})

/** Returns a version 0 message for a plaintext that already includes its padding. */
function encryptPrepadded(hex: string): Uint8Array {
  const encrypted = encrypt(decodeHex(hex), { key, additional: Uint8Array.of() }, { version: 1 })
  encrypted[0] = 0
  return encrypted
}
const PADDINGS: readonly Readonly<{ name: string; hex: string; expected: string | null }>[] = [
  { name: 'strips one byte of PKCS #7 padding', hex: `${'aa'.repeat(15)}01`, expected: 'aa'.repeat(15) },
  { name: 'strips a full block of PKCS #7 padding', hex: '10'.repeat(16), expected: '' },
  { name: 'rejects an empty plaintext, which has no padding', hex: '', expected: null },
  { name: 'rejects a padding length of 0', hex: 'aa00', expected: null },
  { name: 'rejects padding longer than one block', hex: 'aa'.repeat(40), expected: null },
  { name: 'rejects padding longer than the plaintext', hex: '05', expected: null },
]
for (const { name, hex, expected } of PADDINGS) {
  test(`with memberlist encryption version 0, gossip decryption ${name}`, () => {
    const plain = decrypt(encryptPrepadded(hex), { key, additional: Uint8Array.of() })
    assert.equal(plain && encodeHex(plain), expected)
  })
}

test('gossip encryption throws an assertion error for a key of invalid length', () => {
  assert.throws(() => encrypt(LABEL, { key: Buffer.alloc(15), additional: LABEL }), assert.AssertionError)
})

const SECRETS: readonly Readonly<{ name: string; secret: string; expected: string }>[] = [
  { name: 'of 22 bytes', secret: '61'.repeat(22), expected: `${'61'.repeat(22)}e3b0c44298fc1c149afb` },
  { name: 'empty', secret: '', expected: 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855' },
  { name: 'of 32 bytes', secret: '01'.repeat(32), expected: '01'.repeat(32) },
  { name: 'of 40 bytes', secret: '02'.repeat(40), expected: '02'.repeat(32) },
]
for (const { name, secret, expected } of SECRETS) {
  test(`deriveMemberlistKeys derives the same key as MetalLB 0.16.1 (secret ${name})`, () => {
    assert.equal(encodeHex(deriveMemberlistKeys(decodeHex(secret)).padded), expected)
  })
}

test('deriveMemberlistKeys derives the same key as MetalLB 0.16.2, which is the SHA-256 of the secret', () => {
  const { hashed } = deriveMemberlistKeys(Buffer.from('abc'))
  assert.equal(encodeHex(hashed), 'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad')
})
