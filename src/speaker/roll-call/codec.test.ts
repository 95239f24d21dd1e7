// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHex, encodeHex } from '../../net/mac-and-hex.ts'
import { decodeRollCall, encodeRollCall, MAX_FRAME_BYTES, type RollCallMessage } from './codec.ts'

const MESSAGE: RollCallMessage = {
  sender: '192.0.2.11',
  instance: 0x0102_0304_0506,
  sentMs: 1000,
  weight: 4,
  askMs: 250,
  isUrgent: true,
  echoes: [7],
  addresses: ['203.0.113.100', '203.0.113.101', '2001:db8::1'],
}
const HEADER = '01 01 0004 00fa 010203040506 0000000003e8 00000000000000000000ffffc000020b'
const FRAME = `${HEADER} 01 000000000007 06ffffcb007164 0165 1020010db8000000000000000000000001`

function decodeAll(frames: readonly Uint8Array[]): RollCallMessage[] {
  return frames.map(decodeRollCall).map((message) => ('malformed' in message ? assert.fail() : message))
}

test('encodeRollCall and decodeRollCall keep the wire format', () => {
  assert.deepEqual(encodeRollCall(MESSAGE).map(encodeHex), [FRAME.replaceAll(' ', '')])
  assert.deepEqual(decodeRollCall(decodeHex(FRAME)), MESSAGE)
})

test('decodeRollCall reads an IPv6 sender', () => {
  const message = { ...MESSAGE, sender: 'fd00::11', isUrgent: false, echoes: [], addresses: [] }

  assert.deepEqual(decodeAll(encodeRollCall(message)), [message])
})

for (const { name, hex, expected } of [
  { name: 'a short header', hex: HEADER, expected: 'truncated' },
  { name: 'another version', hex: `02${FRAME.slice(2)}`, expected: 'version' },
  { name: 'a missing echo', hex: `${HEADER} 01`, expected: 'truncated' },
  { name: 'an empty address', hex: `${HEADER} 00 00`, expected: 'addressLength' },
  { name: 'an address of 17 bytes', hex: `${HEADER} 00 11${'01'.repeat(17)}`, expected: 'addressLength' },
  { name: 'a cut address', hex: `${HEADER} 00 0401`, expected: 'truncated' },
]) {
  test(`decodeRollCall rejects ${name}`, () => {
    assert.deepEqual(decodeRollCall(decodeHex(hex)), { malformed: expected })
  })
}

const formatGroup = (at: number) => (0x1000 + at).toString(16)

for (const { name, format, frameCount } of [
  { name: 'adjacent IPv4', format: (at: number) => `10.0.${at >> 8}.${at & 255}`, frameCount: 10 },
  { name: 'adjacent IPv6', format: (at: number) => `2001:db8::${formatGroup(at)}`, frameCount: 10 },
  { name: 'scattered IPv6', format: (at: number) => `${formatGroup(at)}::1`, frameCount: 70 },
]) {
  test(`encodeRollCall fits 5,000 ${name} addresses and 99 echoes into ${frameCount} frames`, () => {
    const addresses = Array.from({ length: 5000 }, (_, at) => format(at))
    const echoes = Array.from({ length: 99 }, (_, at) => at)

    const frames = encodeRollCall({ ...MESSAGE, echoes, addresses: addresses.toReversed() })

    const parts = decodeAll(frames)
    assert.deepEqual([frames.length, frames.every(({ length }) => length <= MAX_FRAME_BYTES)], [frameCount, true])
    assert.deepEqual([parts[0]?.echoes, parts.flatMap((part) => part.addresses)], [echoes, addresses])
  })
}

for (const { family, format } of [
  { family: 'IPv4', format: (at: number) => `10.0.${at >> 8}.${at & 255}` },
  { family: 'IPv6', format: (at: number) => `2001:db8::${formatGroup(at)}` },
]) {
  test(`encodeRollCall needs one frame for the share of one of 100 nodes in 5,000 ${family} addresses`, () => {
    const addresses = Array.from({ length: 50 }, (_, at) => format(100 * at))
    const echoes = Array.from({ length: 99 }, (_, at) => at)

    assert.equal(encodeRollCall({ ...MESSAGE, echoes, addresses }).length, 1)
  })
}

test('encodeRollCall spreads the echoes of a large cluster over several frames, before any address', () => {
  const echoes = Array.from({ length: 300 }, (_, at) => at)

  const [first, second] = decodeAll(encodeRollCall({ ...MESSAGE, echoes }))

  assert.deepEqual([...(first?.echoes ?? []), ...(second?.echoes ?? [])], echoes)
  assert.deepEqual([first?.addresses, second?.addresses], [[], MESSAGE.addresses])
})
