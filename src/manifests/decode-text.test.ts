// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeManifestText } from './decode-text.ts'

const toBytes = (...parts: readonly (string | number)[]): Uint8Array =>
  Buffer.concat(parts.map((part) => (typeof part === 'number' ? Buffer.of(part) : Buffer.from(part))))

const VALID_CASES: readonly Readonly<{ name: string; input: Uint8Array; text: string }>[] = [
  { name: 'decodeManifestText decodes plain UTF-8', input: toBytes('a: é\n'), text: 'a: é\n' },
  { name: 'decodeManifestText drops a UTF-8 byte order mark', input: toBytes(0xef, 0xbb, 0xbf, 'a: 1'), text: 'a: 1' },
  { name: 'decodeManifestText decodes little-endian UTF-16', input: toBytes(0xff, 0xfe, 0xe9, 0), text: 'é' },
  { name: 'decodeManifestText decodes big-endian UTF-16', input: toBytes(0xfe, 0xff, 0, 0xe9), text: 'é' },
  {
    name: 'decodeManifestText accepts a literal U+FFFD replacement character',
    input: toBytes('a: \ufffd'),
    text: 'a: \ufffd',
  },
]
for (const { name, input, text } of VALID_CASES) test(name, () => assert.deepEqual(decodeManifestText(input), { text }))

const INVALID_CASES: readonly Readonly<{ name: string; input: Uint8Array; offset: number; message: RegExp }>[] = [
  { name: 'Latin-1', input: toBytes('a: caf', 0xe9, '\n'), offset: 6, message: /not UTF-8/ },
  { name: 'a truncated UTF-8 sequence', input: toBytes('a: ', 0xe2, 0x82), offset: 3, message: /not UTF-8/ },
  { name: 'an encoded surrogate', input: toBytes('a: ', 0xed, 0xa0, 0x80), offset: 3, message: /not UTF-8/ },
  { name: 'NUL', input: toBytes('a: b', 0, 'c'), offset: 4, message: /U\+0000/ },
  { name: 'a terminal escape sequence', input: toBytes('a: \u001b[1m'), offset: 3, message: /U\+001B/ },
]
for (const { name, input, offset, message } of INVALID_CASES) {
  test(`decodeManifestText reports a manifest file that contains ${name}`, () => {
    const { diagnostic } = decodeManifestText(input)
    assert.deepEqual([diagnostic?.code, diagnostic?.offset], ['notText', offset])
    assert.match(diagnostic?.message ?? '', message)
  })
}
