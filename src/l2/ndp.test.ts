// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { formatIp } from '../net/ip.ts'
import { decodeHex, encodeHex, formatMac } from '../net/mac-and-hex.ts'
import {
  buildUnsolicitedAdvertisement,
  decodeNdpFrame,
  encodeNdpFrame,
  getSolicitedNodeGroup,
  type MalformedNdp,
  type NdpFrame,
} from './ndp.ts'

const A = '02:00:00:00:00:01'
const B = '02:00:00:00:00:02'
const VIP = '2001:db8::2'

/** Frames that Linux 6.18 sent over a veth pair. Each is decoded and re-encoded. */
const CAPTURES: Readonly<{ name: string; hex: string; expected: NdpFrame }>[] = [
  {
    name: 'multicast solicitation',
    hex: `3333ff000002 020000000001 86dd 60000000 0020 3a ff 20010db8000000000000000000000001
     ff0200000000000000000001ff000002 87 00 1c27 00000000 20010db8000000000000000000000002 0101 020000000001`,
    expected: {
      type: 'solicitation',
      ...getSolicitedNodeGroup(VIP),
      source: A,
      sourceIp: '2001:db8::1',
      target: VIP,
      linkLayer: A,
    },
  },
  {
    name: 'solicited advertisement',
    hex: `020000000001 020000000002 86dd 60000000 0020 3a ff 20010db8000000000000000000000002
     20010db8000000000000000000000001 88 00 8a71 60000000 20010db8000000000000000000000002 0201 020000000002`,
    expected: {
      type: 'advertisement',
      destination: A,
      destinationIp: '2001:db8::1',
      source: B,
      sourceIp: VIP,
      target: VIP,
      linkLayer: B,
      router: false,
      solicited: true,
      override: true,
    },
  },
  {
    name: 'unicast reachability solicitation',
    hex: `020000000001 020000000002 86dd 60000000 0020 3a ff fe80000000000000 0000 00fffe000002
     20010db8000000000000000000000001 87 00 1cab 00000000 20010db8000000000000000000000001 0101 020000000002`,
    expected: {
      type: 'solicitation',
      destination: A,
      destinationIp: '2001:db8::1',
      source: B,
      sourceIp: 'fe80::ff:fe00:2',
      target: '2001:db8::1',
      linkLayer: B,
    },
  },
  {
    name: 'advertisement without option and override flag',
    hex: `020000000002 020000000001 86dd 60000000 0018 3a ff 20010db8000000000000000000000001
     fe80000000000000 0000 00fffe000002 88 00 deb5 40000000 20010db8000000000000000000000001`,
    expected: {
      type: 'advertisement',
      destination: B,
      destinationIp: 'fe80::ff:fe00:2',
      source: A,
      sourceIp: '2001:db8::1',
      target: '2001:db8::1',
      linkLayer: null,
      router: false,
      solicited: true,
      override: false,
    },
  },
]
for (const { name, hex, expected } of CAPTURES) {
  test(`NDP codec decodes and reproduces a captured ${name}`, () => {
    assert.deepEqual(decodeNdpFrame(decodeHex(hex)), expected)
    assert.equal(encodeHex(encodeNdpFrame(expected)), encodeHex(decodeHex(hex)))
  })
}

const PROBE =
  '3333ff000001 020000000001 86dd 60000000 0020 3a ff 00000000000000000000000000000000' +
  'ff0200000000000000000001ff000001 87 00 fa12 00000000 20010db8000000000000000000000001 0e01 5085b7603ceb'
const SOLICITATION = CAPTURES[0]?.hex ?? ''

test('decodeNdpFrame parses a captured duplicate address detection probe and ignores its nonce option', () => {
  assert.deepEqual(decodeNdpFrame(decodeHex(PROBE)), {
    type: 'solicitation',
    ...getSolicitedNodeGroup('2001:db8::1'),
    source: A,
    sourceIp: '::',
    target: '2001:db8::1',
    linkLayer: null,
  })
})

test('an unsolicited neighbor advertisement goes to all nodes from the link-local address and has only the override flag set', () => {
  assert.deepEqual(decodeNdpFrame(encodeNdpFrame(buildUnsolicitedAdvertisement(VIP, A, 'fe80::1'))), {
    type: 'advertisement',
    destination: '33:33:00:00:00:01',
    destinationIp: 'ff02::1',
    source: A,
    sourceIp: 'fe80::1',
    target: VIP,
    linkLayer: A,
    router: false,
    solicited: false,
    override: true,
  })
})

const GROUPS: Readonly<{ address: string; destinationIp: string; destination: string }>[] = [
  { address: '2001:db8::1:2', destinationIp: 'ff02::1:ff01:2', destination: '33:33:ff:01:00:02' },
  { address: '2001:db8::', destinationIp: 'ff02::1:ff00:0', destination: '33:33:ff:00:00:00' },
  { address: 'fe80::ff:feab:cdef', destinationIp: 'ff02::1:ffab:cdef', destination: '33:33:ff:ab:cd:ef' },
]
for (const { address, destinationIp, destination } of GROUPS) {
  test(`getSolicitedNodeGroup maps the IPv6 address ${address} to the solicited-node multicast group ${destinationIp}`, () =>
    assert.deepEqual(getSolicitedNodeGroup(address), { destination, destinationIp }))
}

const mutateSolicitation = (from: string, to: string) => {
  const hex = SOLICITATION.replace(from, to)
  assert.notEqual(hex, SOLICITATION)
  return hex
}
const MALFORMED: Readonly<{ name: string; hex: string; malformed: MalformedNdp['malformed'] }>[] = [
  { name: 'a VLAN tag', hex: mutateSolicitation('86dd', '8100 0005 86dd'), malformed: 'etherType' },
  { name: 'IP version 4', hex: mutateSolicitation('60000000 0020', '40000000 0020'), malformed: 'packet' },
  { name: 'a hop-by-hop options header', hex: mutateSolicitation('3a ff', '00 ff'), malformed: 'packet' },
  {
    name: 'a payload length beyond the end of the frame',
    hex: mutateSolicitation('0020 3a', '0021 3a'),
    malformed: 'truncated',
  },
  {
    name: 'a payload length too short for the message',
    hex: mutateSolicitation('0020 3a', '0017 3a'),
    malformed: 'truncated',
  },
  { name: 'the router advertisement type', hex: mutateSolicitation('87 00 1c27', '86 00 1d27'), malformed: 'type' },
  { name: 'ICMP code 1', hex: mutateSolicitation('87 00 1c27', '87 01 1c26'), malformed: 'code' },
  {
    name: 'a multicast target',
    hex: mutateSolicitation('20010db8000000000000000000000002 0101', 'ff020000000000000000000000000002 0101'),
    malformed: 'target',
  },
  { name: 'a hop limit of 254', hex: mutateSolicitation('3a ff', '3a fe'), malformed: 'hopLimit' },
  { name: 'a wrong checksum', hex: mutateSolicitation('1c27', '1c28'), malformed: 'checksum' },
  {
    name: 'an option of length 0',
    hex: mutateSolicitation('1c27', '1c28').replace('0101', '0100'),
    malformed: 'option',
  },
  {
    name: 'an option that extends past the end',
    hex: mutateSolicitation('1c27', '1c26').replace('0101', '0102'),
    malformed: 'option',
  },
  {
    name: 'a multicast MAC address in the option',
    hex: mutateSolicitation('1c27', '1b27').replace('0101 02', '0101 03'),
    malformed: 'option',
  },
]
for (const { name, hex, malformed } of MALFORMED) {
  test(`decodeNdpFrame rejects a frame with ${name}`, () =>
    assert.deepEqual(decodeNdpFrame(decodeHex(hex)), { malformed }))
}

test('decodeNdpFrame rejects every truncation of a frame and accepts trailing padding', () => {
  const whole = decodeHex(SOLICITATION)
  for (let length = 0; length < whole.length; length++) {
    assert.deepEqual(decodeNdpFrame(whole.subarray(0, length)), { malformed: 'truncated' })
  }
  assert.deepEqual(decodeNdpFrame(Uint8Array.of(...whole, ...new Uint8Array(18))), decodeNdpFrame(whole))
})

const macBytes = fc.uint8Array({ minLength: 6, maxLength: 6 })
const mac = macBytes.map(formatMac)
const unicastMac = macBytes.map((bytes) => formatMac(Uint8Array.of((bytes[0] ?? 0) & 0xfe, ...bytes.subarray(1))))
const ip = fc.bigInt({ min: 0n, max: (1n << 128n) - 1n }).map((bits) => formatIp({ family: 'ipv6', bits }))
const addressed = {
  destination: mac,
  source: mac,
  destinationIp: ip,
  sourceIp: ip,
  target: fc.bigInt({ min: 0n, max: (0xffn << 120n) - 1n }).map((bits) => formatIp({ family: 'ipv6', bits })),
  linkLayer: fc.option(unicastMac),
}
const flags = { router: fc.boolean(), solicited: fc.boolean(), override: fc.boolean() }
const anyFrame: fc.Arbitrary<NdpFrame> = fc.oneof(
  fc.record({ type: fc.constant('solicitation' as const), ...addressed }, { noNullPrototype: true }),
  fc.record({ type: fc.constant('advertisement' as const), ...addressed, ...flags }, { noNullPrototype: true }),
)

test('NDP codec round-trips arbitrary frames', async () => {
  await fc.assert(
    fc.property(anyFrame, (any) => assert.deepEqual(decodeNdpFrame(encodeNdpFrame(any)), any)),
    { seed: 4861 },
  )
})

test('decodeNdpFrame never throws on mutated frames, and accepted frames round-trip', async () => {
  const mutations = fc.array(fc.tuple(fc.nat(90), fc.nat(255)), { maxLength: 6 })
  await fc.assert(
    fc.property(anyFrame, mutations, fc.nat(94), (any, changes, length) => {
      const bytes = new Uint8Array(length)
      bytes.set(encodeNdpFrame(any).subarray(0, length))
      for (const [at, value] of changes) if (at < length) bytes[at] = value
      const decoded = decodeNdpFrame(bytes)
      if (!('malformed' in decoded)) assert.deepEqual(decodeNdpFrame(encodeNdpFrame(decoded)), decoded)
    }),
    { seed: 4861, numRuns: 5000 },
  )
})
