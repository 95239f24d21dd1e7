// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asByteView, decodeHex, encodeHex, formatMac, parseMac } from './mac-and-hex.ts'

const MAC_CASES: Readonly<{ text: string; expected: string | undefined }>[] = [
  { text: '02:00:00:00:00:01', expected: '02:00:00:00:00:01' },
  { text: 'AA:bb:0c:DD:ee:ff', expected: 'aa:bb:0c:dd:ee:ff' },
  { text: '02:00:00:00:00', expected: undefined },
  { text: '02:00:00:00:00:01:02', expected: undefined },
  { text: '2:0:0:0:0:1', expected: undefined },
  { text: '02-00-00-00-00-01', expected: undefined },
  { text: '', expected: undefined },
]
for (const { text, expected } of MAC_CASES) {
  test(`parseMac: '${text}' ${expected ? `is accepted and formats as ${expected}` : 'is rejected'}`, () => {
    const mac = parseMac(text)
    assert.equal(mac && formatMac(mac), expected)
  })
}

test('decodeHex and encodeHex convert between hexadecimal text and bytes', () => {
  assert.deepEqual(decodeHex('00 ff 0a'), Uint8Array.of(0, 255, 10))
  assert.equal(encodeHex(Uint8Array.of(0, 255, 10, 7).subarray(1, 3)), 'ff0a')
})

test('asByteView returns a view of only the bytes of a subarray, not of its whole underlying buffer', () => {
  assert.equal(encodeHex(asByteView(Uint32Array.of(1, 2, 3).subarray(1, 2))), '02000000')
})
