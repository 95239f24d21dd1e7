// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { generateLcgBytes, LZW, LZW_DIGESTS } from '../../test/framework/builders/gossip-vectors.ts'
import { decodeHex, encodeHex } from '../net/mac-and-hex.ts'
import { compressLzw, decompressLzw } from './lzw.ts'

const INPUTS: Readonly<Record<string, Uint8Array>> = {
  nothing: new Uint8Array(0),
  'one byte': Buffer.from('a'),
  '100 times a': Buffer.alloc(100, 'a'),
  'all bytes': Uint8Array.from({ length: 256 }, (_, index) => index),
}

for (const { name, hex } of LZW) {
  test(`LZW codec matches Go's output, round-trips and detects truncation for the input "${name}"`, () => {
    const input = INPUTS[name]
    assert(input)
    const compressed = decodeHex(hex)
    assert.equal(encodeHex(compressLzw(input)), hex)
    assert.deepEqual(decompressOrFail(compressed), Uint8Array.from(input))
    for (let length = 0; length < compressed.length - 1; length++) {
      assert.deepEqual(decompressLzw(compressed.subarray(0, length), 1e6), { malformed: 'badCompression' })
    }
  })
}

function decompressOrFail(compressed: Uint8Array): Uint8Array {
  const bytes = decompressLzw(compressed, 2 ** 24)
  if (!(bytes instanceof Uint8Array)) assert.fail(JSON.stringify(bytes))
  return Uint8Array.from(bytes)
}

for (const { count, modulus, bytes, digest } of LZW_DIGESTS) {
  test(`LZW codec matches Go's output and round-trips ${count} random bytes with ${modulus} distinct values`, () => {
    const input = generateLcgBytes(count, modulus)
    const compressed = compressLzw(input)
    assert.equal(compressed.length, bytes)
    assert.equal(createHash('sha256').update(compressed).digest('hex').slice(0, 16), digest)
    assert.deepEqual(decompressOrFail(compressed), input)
  })
}

/** Packs 9-bit codes, least significant bit first. */
function packCodes(...list: readonly number[]): Uint8Array {
  const bits = list.flatMap((code) => Array.from({ length: 9 }, (_, bit) => (code >> bit) & 1))
  const bytes = new Uint8Array(Math.ceil(bits.length / 8))
  for (const [at, bit] of bits.entries()) bytes[at >> 3] = (bytes[at >> 3] ?? 0) | (bit << (at & 7))
  return bytes
}

const BAD = { malformed: 'badCompression' }
const CASES: readonly Readonly<{ name: string; bytes: Uint8Array; expected: string | object }>[] = [
  { name: 'decompressLzw accepts input without a leading clear code', bytes: packCodes(97, 98, 257), expected: 'ab' },
  {
    name: 'decompressLzw ignores bytes after the end code',
    bytes: Buffer.concat([packCodes(97, 257), Buffer.from('more')]),
    expected: 'a',
  },
  {
    name: 'decompressLzw accepts a code that refers to the entry being added',
    bytes: packCodes(256, 97, 258, 257),
    expected: 'aaa',
  },
  {
    name: 'decompressLzw resets the table at a clear code',
    bytes: packCodes(256, 97, 98, 256, 99, 257),
    expected: 'abc',
  },
  {
    name: 'decompressLzw rejects a table code while the table is empty',
    bytes: packCodes(256, 258, 257),
    expected: BAD,
  },
  {
    name: 'decompressLzw rejects a code that was defined before the table was cleared',
    bytes: packCodes(256, 97, 98, 99, 256, 97, 259, 257),
    expected: BAD,
  },
  { name: 'decompressLzw rejects a code that is not defined yet', bytes: packCodes(256, 97, 259, 257), expected: BAD },
  { name: 'decompressLzw rejects input without an end code', bytes: packCodes(256, 97), expected: BAD },
]
for (const { name, bytes, expected } of CASES) {
  test(name, () => {
    const got = decompressLzw(bytes, 100)
    assert.deepEqual(got instanceof Uint8Array ? Buffer.from(got).toString() : got, expected)
  })
}

test('the LZW decompressor for gossip messages keeps a full code table until it receives a clear code', () => {
  // The input has 5,000 single-byte codes of 9 to 12 bits. Go's encoder would clear the table at 4,095.
  const bits: number[] = []
  let [width, next] = [9, 257]
  const put = (code: number): void => {
    for (let bit = 0; bit < width; bit++) bits.push((code >> bit) & 1)
    if (++next === 1 << width && width < 12) width++
    if (next === 4096) next--
  }
  for (let index = 0; index < 5000; index++) put(97 + (index % 20))
  // The end code adds no table entry.
  for (let bit = 0; bit < width; bit++) bits.push((257 >> bit) & 1)
  const bytes = new Uint8Array(Math.ceil(bits.length / 8))
  for (const [at, bit] of bits.entries()) bytes[at >> 3] = (bytes[at >> 3] ?? 0) | (bit << (at & 7))
  assert.deepEqual(
    decompressOrFail(bytes),
    Uint8Array.from({ length: 5000 }, (_, index) => 97 + (index % 20)),
  )
})

test('decompressLzw stops a decompression bomb at the size limit', () => {
  const bomb = compressLzw(new Uint8Array(2 ** 23))
  assert(bomb.length < 10_000)
  assert.deepEqual(decompressLzw(bomb, 65_536), { malformed: 'tooLarge' })
  assert.deepEqual(decompressLzw(bomb, 2 ** 23 - 1), { malformed: 'tooLarge' })
  assert.equal(decompressOrFail(bomb).length, 2 ** 23)
})
