// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeText } from './text.ts'

const bytes = (...parts: readonly (string | number)[]): Uint8Array =>
  Buffer.concat(parts.map((part) => (typeof part === 'number' ? Buffer.of(part) : Buffer.from(part))))

const READ: readonly (readonly [string, Uint8Array, string])[] = [
  ['decodeManifestText decodes plain UTF-8', bytes('a: é\n'), 'a: é\n'],
  ['decodeManifestText drops a UTF-8 byte order mark', bytes(0xef, 0xbb, 0xbf, 'a: 1'), 'a: 1'],
  ['decodeManifestText accepts a literal U+FFFD replacement character', bytes('a: \ufffd'), 'a: \ufffd'],
]
for (const [name, input, text] of READ) test(name, () => assert.deepEqual(decodeText(input), { text }))

const REFUSED: readonly (readonly [string, Uint8Array, number, RegExp])[] = [
  ['little-endian UTF-16', bytes(0xff, 0xfe, 'a', 0), 0, /UTF-16; save it as UTF-8/],
  ['big-endian UTF-16', bytes(0xfe, 0xff, 0, 'a'), 0, /UTF-16; save it as UTF-8/],
  ['Latin-1', bytes('a: caf', 0xe9, '\n'), 6, /not UTF-8/],
  ['a truncated UTF-8 sequence', bytes('a: ', 0xe2, 0x82), 3, /not UTF-8/],
  ['an encoded surrogate', bytes('a: ', 0xed, 0xa0, 0x80), 3, /not UTF-8/],
  ['NUL', bytes('a: b', 0, 'c'), 4, /U\+0000/],
  ['a terminal escape sequence', bytes('a: \u001b[1m'), 3, /U\+001B/],
]
for (const [name, input, offset, message] of REFUSED) {
  test(`decodeManifestText rejects ${name}`, () => {
    const { flaw } = decodeText(input)
    assert.deepEqual([flaw?.code, flaw?.offset], ['notText', offset])
    assert.match(flaw?.message ?? '', message)
  })
}
