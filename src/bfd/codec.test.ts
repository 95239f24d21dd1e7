// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHex, encodeHex } from '../net/mac-and-hex.ts'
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
const VECTORS: Readonly<{ name: string; hex: string; packet: BfdControlPacket }>[] = [
  { name: 'Up', hex: UP, packet: base },
  {
    name: 'initial Down',
    hex: '20 40 03 18 01020304 00000000 000f4240 000493e0 00000000',
    packet: { ...base, state: 'Down', yourId: 0, desiredMinTxUs: 1_000_000 },
  },
  {
    name: 'Init',
    hex: '20 80 03 18 01020304 0a0b0c0d 000f4240 000493e0 00000000',
    packet: { ...base, state: 'Init', desiredMinTxUs: 1_000_000 },
  },
  {
    name: 'Down after detection time expiry',
    hex: '21 40 03 18 01020304 00000000 000f4240 000493e0 00000000',
    packet: { ...base, state: 'Down', diag: 'timeExpired', yourId: 0, desiredMinTxUs: 1_000_000 },
  },
  {
    name: 'AdminDown',
    hex: '27 00 03 18 01020304 0a0b0c0d 000f4240 000493e0 00000000',
    packet: { ...base, state: 'AdminDown', diag: 'adminDown', desiredMinTxUs: 1_000_000 },
  },
  { name: 'poll', hex: UP.replace('c0', 'e0'), packet: { ...base, poll: true } },
  { name: 'final', hex: UP.replace('c0', 'd0'), packet: { ...base, final: true } },
  {
    name: 'Control Plane Independent and Demand bits',
    hex: UP.replace('c0', 'ca'),
    packet: { ...base, controlPlaneIndependent: true, demand: true },
  },
  {
    name: 'echo enabled, extreme intervals and maximum multiplier',
    hex: '20 c0 ff 18 01020304 0a0b0c0d 00000000 ffffffff 0000c350',
    packet: { ...base, detectMult: 255, desiredMinTxUs: 0, requiredMinRxUs: 0xffff_ffff, requiredMinEchoRxUs: 50_000 },
  },
]
for (const { name, hex, packet } of VECTORS) {
  test(`BFD codec decodes and encodes a control packet: ${name}`, () => {
    assert.deepEqual(decodeControlPacket(decodeHex(hex)), packet)
    assert.equal(encodeHex(encodeControlPacket(packet)), hex.replaceAll(' ', ''))
  })
}

const MALFORMED: Readonly<{ name: string; hex: string; malformed: MalformedPacketReason }>[] = [
  { name: 'nothing', hex: '', malformed: 'truncated' },
  { name: 'version 0', hex: UP.replace('20', '00'), malformed: 'version' },
  { name: 'version 2', hex: UP.replace('20', '40'), malformed: 'version' },
  { name: 'a length below the minimum', hex: UP.replace('03 18', '03 17'), malformed: 'length' },
  { name: 'a length beyond the datagram', hex: UP.replace('03 18', '03 19'), malformed: 'length' },
  { name: 'a length of 255', hex: UP.replace('03 18', '03 ff'), malformed: 'length' },
  { name: 'a detect multiplier of 0', hex: UP.replace('03 18', '00 18'), malformed: 'detectMult' },
  { name: 'the multipoint bit', hex: UP.replace('c0', 'c1'), malformed: 'multipoint' },
  { name: 'My Discriminator 0', hex: UP.replace('01020304', '00000000'), malformed: 'myDiscriminator' },
  { name: 'Your Discriminator 0 in state Up', hex: UP.replace('0a0b0c0d', '00000000'), malformed: 'yourDiscriminator' },
  {
    name: 'Your Discriminator 0 in state Init',
    hex: UP.replace('c0', '80').replace('0a0b0c0d', '00000000'),
    malformed: 'yourDiscriminator',
  },
  { name: 'the A bit but no authentication section', hex: UP.replace('c0', 'c4'), malformed: 'length' },
  {
    name: 'the A bit and an authentication section',
    hex: `${UP.replace('c0', 'c4').replace('03 18', '03 1c')} 01040173`,
    malformed: 'authentication',
  },
  { name: 'both Poll and Final set', hex: UP.replace('c0', 'f0'), malformed: 'pollAndFinal' },
]
for (const { name, hex, malformed } of MALFORMED) {
  test(`the BFD decoder rejects a control packet with ${name} (reason: ${malformed})`, () =>
    assert.deepEqual(decodeControlPacket(decodeHex(hex)), { malformed }))
}

test('decodeControlPacket rejects a packet truncated at any byte', () => {
  const bytes = decodeHex(UP)
  for (let length = 0; length < bytes.length; length++) {
    assert.deepEqual(decodeControlPacket(bytes.subarray(0, length)), { malformed: 'truncated' })
  }
})

test('decodeControlPacket ignores trailing bytes after the packet', () => {
  assert.deepEqual(decodeControlPacket(decodeHex(`${UP} ffffffffffffffff`)), base)
})

test('BFD codec decodes an undefined diagnostic code as reserved and encodes it as 0', () => {
  const packet = decodeControlPacket(decodeHex(UP.replace('20', '3f')))
  assert.deepEqual(packet, { ...base, diag: 'reserved' })
  assert.equal(encodeHex(encodeControlPacket({ ...base, diag: 'reserved' })), UP.replaceAll(' ', ''))
})

test('clearPollAndFinalBits clears only the Poll and Final bits of a BFD packet and does not modify its input', () => {
  const poll = decodeHex(UP.replace('c0', 'ea'))
  assert.equal(encodeHex(clearPollAndFinalBits(poll)), UP.replace('c0', 'ca').replaceAll(' ', ''))
  assert.equal(encodeHex(poll), UP.replace('c0', 'ea').replaceAll(' ', ''))
})
