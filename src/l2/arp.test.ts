// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { decodeHex, encodeHex, formatMac } from '../net/mac-and-hex.ts'
import {
  type ArpFrame,
  BROADCAST_MAC,
  buildGratuitousArp,
  decodeArpFrame,
  encodeArpFrame,
  type MalformedArp,
} from './arp.ts'

const VIP = 0xc633_6401
const buildFrame = (fields: Partial<ArpFrame>): ArpFrame => ({
  destination: BROADCAST_MAC,
  source: '02:00:00:00:00:01',
  operation: 'request',
  senderMac: '02:00:00:00:00:01',
  senderIp: 0xc633_6409,
  targetMac: '00:00:00:00:00:00',
  targetIp: VIP,
  ...fields,
})

// The vectors were written by hand from the field order of RFC 826. Each is decoded and re-encoded.
const VECTORS: Readonly<{ name: string; hex: string; expected: ArpFrame }>[] = [
  {
    name: 'request',
    hex: 'ffffffffffff 020000000001 0806 0001 0800 06 04 0001 020000000001 c6336409 000000000000 c6336401',
    expected: buildFrame({}),
  },
  {
    name: 'RFC 5227 probe from 0.0.0.0',
    hex: 'ffffffffffff 020000000001 0806 0001 0800 06 04 0001 020000000001 00000000 000000000000 c6336401',
    expected: buildFrame({ senderIp: 0 }),
  },
  {
    name: 'reply',
    hex: '020000000001 02000000000a 0806 0001 0800 06 04 0002 02000000000a c6336401 020000000001 c6336409',
    expected: buildFrame({
      destination: '02:00:00:00:00:01',
      source: '02:00:00:00:00:0a',
      operation: 'reply',
      senderMac: '02:00:00:00:00:0a',
      senderIp: VIP,
      targetMac: '02:00:00:00:00:01',
      targetIp: 0xc633_6409,
    }),
  },
  {
    name: 'gratuitous request',
    hex: 'ffffffffffff 02000000000a 0806 0001 0800 06 04 0001 02000000000a c6336401 ffffffffffff c6336401',
    expected: buildGratuitousArp('request', VIP, '02:00:00:00:00:0a'),
  },
  {
    name: 'gratuitous reply',
    hex: 'ffffffffffff 02000000000a 0806 0001 0800 06 04 0002 02000000000a c6336401 ffffffffffff c6336401',
    expected: buildGratuitousArp('reply', VIP, '02:00:00:00:00:0a'),
  },
]
for (const { name, hex, expected } of VECTORS) {
  test(`ARP codec decodes and encodes a ${name}`, () => {
    assert.deepEqual(decodeArpFrame(decodeHex(hex)), expected)
    assert.equal(encodeHex(encodeArpFrame(expected)), hex.replaceAll(' ', ''))
  })
}

const MALFORMED: Readonly<{ name: string; hex: string; malformed: MalformedArp['malformed'] }>[] = [
  {
    name: 'a VLAN tag',
    hex: 'ffffffffffff 020000000001 8100 0005 0806 0001 0800 06 04 0001 020000000001 c6336409 000000000000 c6336401',
    malformed: 'etherType',
  },
  {
    name: 'hardware type 6',
    hex: 'ffffffffffff 020000000001 0806 0006 0800 06 04 0001 020000000001 c6336409 000000000000 c6336401',
    malformed: 'addressTypes',
  },
  {
    name: 'protocol type IPv6',
    hex: 'ffffffffffff 020000000001 0806 0001 86dd 06 04 0001 020000000001 c6336409 000000000000 c6336401',
    malformed: 'addressTypes',
  },
  {
    name: 'hardware length 8',
    hex: 'ffffffffffff 020000000001 0806 0001 0800 08 04 0001 020000000001 c6336409 000000000000 c6336401',
    malformed: 'addressTypes',
  },
  {
    name: 'protocol length 16',
    hex: 'ffffffffffff 020000000001 0806 0001 0800 06 10 0001 020000000001 c6336409 000000000000 c6336401',
    malformed: 'addressTypes',
  },
  {
    name: 'operation 3 (RARP)',
    hex: 'ffffffffffff 020000000001 0806 0001 0800 06 04 0003 020000000001 c6336409 000000000000 c6336401',
    malformed: 'operation',
  },
]
for (const { name, hex, malformed } of MALFORMED) {
  test(`decodeArpFrame rejects a frame with ${name}`, () =>
    assert.deepEqual(decodeArpFrame(decodeHex(hex)), { malformed }))
}

test('decodeArpFrame rejects every truncation of a frame and accepts trailing padding', () => {
  const whole = encodeArpFrame(buildFrame({}))
  for (let length = 0; length < whole.length; length++) {
    assert.deepEqual(decodeArpFrame(whole.subarray(0, length)), { malformed: 'truncated' })
  }
  assert.deepEqual(decodeArpFrame(Uint8Array.of(...whole, ...new Uint8Array(18))), buildFrame({}))
})

const mac = fc.uint8Array({ minLength: 6, maxLength: 6 }).map(formatMac)
const ip = fc.integer({ min: 0, max: 0xffff_ffff })
const anyFrame = fc.record(
  {
    destination: mac,
    source: mac,
    operation: fc.constantFrom('request' as const, 'reply' as const),
    senderMac: mac,
    senderIp: ip,
    targetMac: mac,
    targetIp: ip,
  },
  { noNullPrototype: true },
)

test('ARP codec round-trips arbitrary frames', async () => {
  await fc.assert(
    fc.property(anyFrame, (any) => assert.deepEqual(decodeArpFrame(encodeArpFrame(any)), any)),
    { seed: 826 },
  )
})

test('decodeArpFrame never throws on mutated frames, and accepted frames re-encode to the same bytes', async () => {
  const flips = fc.array(fc.tuple(fc.nat(41), fc.nat(255)), { maxLength: 6 })
  await fc.assert(
    fc.property(anyFrame, flips, fc.nat(50), (any, mutations, length) => {
      const bytes = new Uint8Array(length)
      bytes.set(encodeArpFrame(any).subarray(0, length))
      for (const [at, value] of mutations) if (at < length) bytes[at] = value
      const decoded = decodeArpFrame(bytes)
      if (!('malformed' in decoded)) assert.equal(encodeHex(encodeArpFrame(decoded)), encodeHex(bytes.subarray(0, 42)))
    }),
    { seed: 826, numRuns: 5000 },
  )
})
