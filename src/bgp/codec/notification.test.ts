// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FOUR_OCTET_AS_OPTIONS, frameBgpMessage } from '../../../test/framework/builders/bgp/bgp-vectors.ts'
import { encodeHex } from '../../net/mac-and-hex.ts'
import { decodeBgpMessage, encodeBgpMessage } from './codec.ts'
import { formatNotification } from './notification-names.ts'

const hex = (text: string): string => encodeHex(new TextEncoder().encode(text))

/** Each case has a NOTIFICATION body in hex and its expected human-readable form. */
const FORMAT_CASES: Readonly<{ body: string; expected: string }>[] = [
  { body: '01 01', expected: 'message header error: connection not synchronized' },
  { body: '01 02 0012', expected: 'message header error: bad message length' },
  { body: '02 02', expected: 'OPEN message error: bad peer AS' },
  { body: '02 00', expected: 'OPEN message error' },
  { body: '03 0b 0000', expected: 'UPDATE message error: malformed AS_PATH' },
  { body: '03 63', expected: 'UPDATE message error, subcode 99' },
  { body: '04 00', expected: 'hold timer expired' },
  { body: '05 03', expected: 'finite state machine error: unexpected message in Established' },
  { body: '06 00', expected: 'Cease' },
  { body: '06 02', expected: 'Cease: administrative shutdown' },
  { body: `06 02 00`, expected: 'Cease: administrative shutdown' },
  { body: `06 02 0a ${hex('maintenanc')}`, expected: 'Cease: administrative shutdown ("maintenanc")' },
  { body: `06 04 04 ${hex('bye!')}`, expected: 'Cease: administrative reset ("bye!")' },
  { body: `06 02 04 ${hex('bye! and more')}`, expected: 'Cease: administrative shutdown ("bye!")' },
  { body: `06 02 ff ${'61'.repeat(255)}`, expected: `Cease: administrative shutdown ("${'a'.repeat(255)}")` },
  // A shutdown communication that is longer than the data is ignored (RFC 9003 §4).
  { body: `06 02 05 ${hex('bye!')}`, expected: 'Cease: administrative shutdown' },
  { body: `06 02 ff`, expected: 'Cease: administrative shutdown' },
  // Invalid UTF-8, terminal control characters and bidirectional overrides are replaced.
  { body: `06 02 05 62 ff 79 65 c3`, expected: 'Cease: administrative shutdown ("b\u{fffd}ye\u{fffd}")' },
  { body: `06 02 05 1b 5b 32 4a 0a`, expected: 'Cease: administrative shutdown ("\u{fffd}[2J\u{fffd}")' },
  { body: `06 02 06 e280ae e280a8`, expected: 'Cease: administrative shutdown ("\u{fffd}\u{fffd}")' },
  // Other subcodes carry no shutdown communication.
  { body: `06 07 04 ${hex('bye!')}`, expected: 'Cease: connection collision resolution' },
  { body: '06 0a', expected: 'Cease: BFD down' },
  { body: '06 09', expected: 'Cease: hard reset' },
  { body: `06 09 06 02 04 ${hex('bye!')}`, expected: 'Cease: hard reset, Cease: administrative shutdown ("bye!")' },
  { body: '06 09 04 00', expected: 'Cease: hard reset, hold timer expired' },
  { body: '06 09 06', expected: 'Cease: hard reset' },
  { body: `06 09 06 09 06 02 04 ${hex('bye!')}`, expected: 'Cease: hard reset, Cease: hard reset' },
  { body: '07 01', expected: 'ROUTE-REFRESH message error: invalid message length' },
  { body: '08 00', expected: 'send hold timer expired' },
  { body: '00 00', expected: 'error 0, subcode 0' },
  { body: 'ff ff', expected: 'error 255, subcode 255' },
]
for (const { body, expected } of FORMAT_CASES) {
  test(`the body ${body.slice(0, 40)} of a BGP NOTIFICATION is formatted as: ${expected.slice(0, 80)}`, () => {
    const result = decodeBgpMessage(frameBgpMessage(3, body), FOUR_OCTET_AS_OPTIONS)
    assert(!('malformed' in result) && result.type === 'notification')
    assert.equal(formatNotification(result), expected)
    assert.deepEqual(encodeBgpMessage(result, FOUR_OCTET_AS_OPTIONS), frameBgpMessage(3, body))
  })
}

const ENCODE_CASES: Readonly<{ name: string; subcode: number; reason: string; body: string }>[] = [
  { name: 'a shutdown reason', subcode: 2, reason: 'moved', body: `06 02 05 ${hex('moved')}` },
  { name: 'a reset reason', subcode: 4, reason: 'moved', body: `06 04 05 ${hex('moved')}` },
  { name: 'an empty reason', subcode: 2, reason: '', body: '06 02' },
  { name: 'a reason for a subcode that cannot carry one', subcode: 7, reason: 'moved', body: '06 07' },
  { name: 'a reason of 256 characters', subcode: 2, reason: 'a'.repeat(256), body: `06 02 ff ${'61'.repeat(255)}` },
  {
    name: 'a reason whose size limit falls inside a character',
    subcode: 2,
    reason: `${'a'.repeat(253)}–`,
    body: `06 02 fd ${'61'.repeat(253)}`,
  },
]
for (const { name, subcode, reason, body } of ENCODE_CASES) {
  test(`Cease NOTIFICATION with ${name} is encoded as ${body.slice(0, 24)}`, () => {
    const bytes = encodeBgpMessage(
      { type: 'notification', code: 6, subcode, data: new Uint8Array(0), reason },
      FOUR_OCTET_AS_OPTIONS,
    )
    assert.deepEqual(bytes, frameBgpMessage(3, body))
  })
}

test('encodeNotification truncates data that exceeds the maximum message size', () => {
  const data = new Uint8Array(5000).fill(7)
  const bytes = encodeBgpMessage({ type: 'notification', code: 3, subcode: 5, data, reason: '' }, FOUR_OCTET_AS_OPTIONS)
  assert.equal(bytes.length, 4096)
  assert.equal(bytes[4095], 7)
})
