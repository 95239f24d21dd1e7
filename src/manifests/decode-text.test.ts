// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeManifestText } from './decode-text.ts'

const toBytes = (...parts: readonly (string | number)[]): Uint8Array =>
  Buffer.concat(parts.map((part) => (typeof part === 'number' ? Buffer.of(part) : Buffer.from(part))))

const VALID_CASES: readonly (readonly [string, Uint8Array, string])[] = [
  ['decodeManifestText decodes plain UTF-8', toBytes('a: é\n'), 'a: é\n'],
  ['decodeManifestText drops a UTF-8 byte order mark', toBytes(0xef, 0xbb, 0xbf, 'a: 1'), 'a: 1'],
  ['decodeManifestText accepts a literal U+FFFD replacement character', toBytes('a: \ufffd'), 'a: \ufffd'],
]
for (const [name, input, text] of VALID_CASES) test(name, () => assert.deepEqual(decodeManifestText(input), { text }))

const INVALID_CASES: readonly (readonly [string, Uint8Array, number, RegExp])[] = [
  ['little-endian UTF-16', toBytes(0xff, 0xfe, 'a', 0), 0, /UTF-16; save it as UTF-8/],
  ['big-endian UTF-16', toBytes(0xfe, 0xff, 0, 'a'), 0, /UTF-16; save it as UTF-8/],
  ['Latin-1', toBytes('a: caf', 0xe9, '\n'), 6, /not UTF-8/],
  ['a truncated UTF-8 sequence', toBytes('a: ', 0xe2, 0x82), 3, /not UTF-8/],
  ['an encoded surrogate', toBytes('a: ', 0xed, 0xa0, 0x80), 3, /not UTF-8/],
  ['NUL', toBytes('a: b', 0, 'c'), 4, /U\+0000/],
  ['a terminal escape sequence', toBytes('a: \u001b[1m'), 3, /U\+001B/],
]
for (const [name, input, offset, message] of INVALID_CASES) {
  test(`decodeManifestText rejects ${name}`, () => {
    const { diagnostic } = decodeManifestText(input)
    assert.deepEqual([diagnostic?.code, diagnostic?.offset], ['notText', offset])
    assert.match(diagnostic?.message ?? '', message)
  })
}
