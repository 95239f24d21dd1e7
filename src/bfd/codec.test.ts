// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex, toHex } from '../net/bytes.ts'
import {
  type BfdControlPacket,
  clearPollAndFinalBits,
  decodeControlPacket,
  encodeControlPacket,
  type MalformedPacketReason,
} from './codec.ts'

const base: BfdControlPacket = {
  state: 'Up',
  diag: 'none',
  poll: false,
  final: false,
  controlPlaneIndependent: false,
  demand: false,
  detectMult: 3,
  myId: 0x0102_0304,
  yourId: 0x0a0b_0c0d,
  desiredMinTxUs: 300_000,
  requiredMinRxUs: 300_000,
  requiredMinEchoRxUs: 0,
}

const UP = '20 c0 03 18 01020304 0a0b0c0d 000493e0 000493e0 00000000'

/** Test vectors written by hand from RFC 5880 §4.1. 0x000493e0 is 300,000 and 0x000f4240 is 1,000,000. */
const VECTORS: [string, string, BfdControlPacket][] = [
  ['Up', UP, base],
  [
    'initial Down',
    '20 40 03 18 01020304 00000000 000f4240 000493e0 00000000',
    { ...base, state: 'Down', yourId: 0, desiredMinTxUs: 1_000_000 },
  ],
  [
    'Init',
    '20 80 03 18 01020304 0a0b0c0d 000f4240 000493e0 00000000',
    { ...base, state: 'Init', desiredMinTxUs: 1_000_000 },
  ],
  [
    'Down after detection time expiry',
    '21 40 03 18 01020304 00000000 000f4240 000493e0 00000000',
    { ...base, state: 'Down', diag: 'timeExpired', yourId: 0, desiredMinTxUs: 1_000_000 },
  ],
  [
    'AdminDown',
    '27 00 03 18 01020304 0a0b0c0d 000f4240 000493e0 00000000',
    { ...base, state: 'AdminDown', diag: 'adminDown', desiredMinTxUs: 1_000_000 },
  ],
  ['poll', UP.replace('c0', 'e0'), { ...base, poll: true }],
  ['final', UP.replace('c0', 'd0'), { ...base, final: true }],
  [
    'Control Plane Independent and Demand bits',
    UP.replace('c0', 'ca'),
    { ...base, controlPlaneIndependent: true, demand: true },
  ],
  [
    'echo enabled, extreme intervals and maximum multiplier',
    '20 c0 ff 18 01020304 0a0b0c0d 00000000 ffffffff 0000c350',
    { ...base, detectMult: 255, desiredMinTxUs: 0, requiredMinRxUs: 0xffff_ffff, requiredMinEchoRxUs: 50_000 },
  ],
]
for (const [name, hex, packet] of VECTORS) {
  test(`BFD codec decodes and encodes a control packet: ${name}`, () => {
    assert.deepEqual(decodeControlPacket(fromHex(hex)), packet)
    assert.equal(toHex(encodeControlPacket(packet)), hex.replaceAll(' ', ''))
  })
}

const MALFORMED: [string, string, MalformedPacketReason][] = [
  ['nothing', '', 'truncated'],
  ['version 0', UP.replace('20', '00'), 'version'],
  ['version 2', UP.replace('20', '40'), 'version'],
  ['a length below the minimum', UP.replace('03 18', '03 17'), 'length'],
  ['a length beyond the datagram', UP.replace('03 18', '03 19'), 'length'],
  ['a length of 255', UP.replace('03 18', '03 ff'), 'length'],
  ['a detect multiplier of 0', UP.replace('03 18', '00 18'), 'detectMult'],
  ['the multipoint bit', UP.replace('c0', 'c1'), 'multipoint'],
  ['My Discriminator 0', UP.replace('01020304', '00000000'), 'myDiscriminator'],
  ['Your Discriminator 0 in state Up', UP.replace('0a0b0c0d', '00000000'), 'yourDiscriminator'],
  ['Your Discriminator 0 in state Init', UP.replace('c0', '80').replace('0a0b0c0d', '00000000'), 'yourDiscriminator'],
  ['the A bit but no authentication section', UP.replace('c0', 'c4'), 'length'],
  [
    'the A bit and an authentication section',
    `${UP.replace('c0', 'c4').replace('03 18', '03 1c')} 01040173`,
    'authentication',
  ],
  ['both Poll and Final set', UP.replace('c0', 'f0'), 'pollAndFinal'],
]
for (const [name, hex, malformed] of MALFORMED) {
  test(`decodeControlPacket rejects a packet with ${name} (reason: ${malformed})`, () =>
    assert.deepEqual(decodeControlPacket(fromHex(hex)), { malformed }))
}

test('decodeControlPacket rejects a packet truncated at any byte', () => {
  const bytes = fromHex(UP)
  for (let length = 0; length < bytes.length; length++) {
    assert.deepEqual(decodeControlPacket(bytes.subarray(0, length)), { malformed: 'truncated' })
  }
})

test('decodeControlPacket ignores trailing bytes after the packet', () => {
  assert.deepEqual(decodeControlPacket(fromHex(`${UP} ffffffffffffffff`)), base)
})

test('BFD codec decodes an undefined diagnostic code as reserved and encodes it as 0', () => {
  const packet = decodeControlPacket(fromHex(UP.replace('20', '3f')))
  assert.deepEqual(packet, { ...base, diag: 'reserved' })
  assert.equal(toHex(encodeControlPacket({ ...base, diag: 'reserved' })), UP.replaceAll(' ', ''))
})

test('clearPollAndFinalBits clears only those two bits and does not modify its input', () => {
  const poll = fromHex(UP.replace('c0', 'ea'))
  assert.equal(toHex(clearPollAndFinalBits(poll)), UP.replace('c0', 'ca').replaceAll(' ', ''))
  assert.equal(toHex(poll), UP.replace('c0', 'ea').replaceAll(' ', ''))
})
