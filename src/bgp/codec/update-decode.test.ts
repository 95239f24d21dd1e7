// SPDX-License-Identifier: Apache-2.0
/** Tests how UPDATE errors are reported (RFC 7606), and which attribute values are decoded. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildUpdateFromHex,
  FOUR_OCTET_AS_OPTIONS,
  frameBgpMessage,
  IBGP_OPTIONS,
} from '../../../test/framework/builders/bgp/bgp-vectors.ts'
import {
  AS_PATH,
  BASE,
  EXTENDED,
  NET,
  NEXT_HOP,
  ORIGIN,
  summarizeResult,
} from '../../../test/framework/builders/bgp/update-decode-fixture.ts'
import { formatIp } from '../../net/ip.ts'
import { decodeHex, encodeHex } from '../../net/mac-and-hex.ts'
import { decodeBgpMessage } from './codec.ts'
import type { CodecOptions, PathAttributes, UpdateMessage } from './message-types.ts'

/** UPDATE bodies with invalid field lengths. */
const BODIES: Readonly<{ name: string; body: string }>[] = [
  { name: 'withdrawn routes that overrun the message', body: '0001 0000' },
  { name: 'withdrawn routes of 65,535 bytes', body: 'ffff 0000' },
  { name: 'withdrawn routes that leave one byte for the attributes length', body: '0001 18 00' },
  { name: 'attributes that overrun the message', body: '0000 0001' },
  { name: 'attributes of 65,535 bytes', body: '0000 ffff' },
]
for (const { name, body } of BODIES) {
  test(`decodeUpdate resets the BGP session on an UPDATE with ${name}`, () => {
    assert.equal(summarizeResult(decodeBgpMessage(frameBgpMessage(2, body), FOUR_OCTET_AS_OPTIONS)), 'reset 3/1')
  })
}

function decodeUpdateError(attributes: string): UpdateMessage['updateError'] {
  const result = decodeBgpMessage(buildUpdateFromHex(attributes, NET), FOUR_OCTET_AS_OPTIONS)
  assert(!('malformed' in result) && result.type === 'update')
  return result.updateError
}

test('decodeUpdate reports the most severe error in a BGP UPDATE, and the first one if several are equally severe', () => {
  const discard = '40 06 01 00'
  const withdraw = '80 04 00'
  assert.deepEqual(decodeUpdateError(`${discard} ${withdraw} c0 08 00 ${BASE}`), {
    treatment: 'treatAsWithdraw',
    reason: 'med: 0 bytes',
  })
  assert.deepEqual(decodeUpdateError(`${discard} ${BASE} ${ORIGIN}`), {
    treatment: 'attributeDiscard',
    reason: 'atomicAggregate: 1 bytes',
  })
})

test('decodeUpdate returns the offending attribute as NOTIFICATION data', () => {
  const result = decodeBgpMessage(buildUpdateFromHex(`${BASE} 40 63 01 00`, NET), FOUR_OCTET_AS_OPTIONS)
  assert('malformed' in result)
  assert.equal(encodeHex(result.malformed.data), '40630100')
})

test('decodeUpdate returns the same result for 100 identical malformed UPDATEs', () => {
  const bytes = buildUpdateFromHex(`40 01 01 03 ${AS_PATH}`)
  const first = decodeBgpMessage(bytes, FOUR_OCTET_AS_OPTIONS)
  for (let times = 0; times < 100; times++) assert.deepEqual(decodeBgpMessage(bytes, FOUR_OCTET_AS_OPTIONS), first)
})

/** Attributes expected after decoding, including after errors that only discard an attribute. */
const VALUES: Readonly<{
  name: string
  extraAttributes: string
  codecOptions: CodecOptions
  expected: PathAttributes
}>[] = [
  {
    name: 'an invalid ATOMIC_AGGREGATE is discarded',
    extraAttributes: '40 06 01 00',
    codecOptions: FOUR_OCTET_AS_OPTIONS,
    expected: {},
  },
  {
    name: 'a second MED is discarded',
    extraAttributes: '80 04 04 00000001 80 04 04 00000002',
    codecOptions: FOUR_OCTET_AS_OPTIONS,
    expected: { med: 1 },
  },
  {
    name: 'LOCAL_PREF from an external peer is discarded',
    extraAttributes: '40 05 04 00000064',
    codecOptions: FOUR_OCTET_AS_OPTIONS,
    expected: {},
  },
  {
    name: 'LOCAL_PREF',
    extraAttributes: '40 05 04 00000064',
    codecOptions: IBGP_OPTIONS,
    expected: { localPref: 100 },
  },
  {
    name: 'ORIGINATOR_ID and CLUSTER_LIST from an internal peer are kept',
    extraAttributes: '80 09 04 0a090001 80 0a 08 0a09000200000001',
    codecOptions: IBGP_OPTIONS,
    expected: { originatorId: 0x0a09_0001, clusterList: [0x0a09_0002, 1] },
  },
  {
    name: 'the maximum MED is kept',
    extraAttributes: '80 04 04 ffffffff',
    codecOptions: FOUR_OCTET_AS_OPTIONS,
    expected: { med: 0xffff_ffff },
  },
  {
    name: 'communities are sorted and deduplicated',
    extraAttributes: 'c0 08 0c ffffff01 00010002 ffffff01',
    codecOptions: FOUR_OCTET_AS_OPTIONS,
    expected: { communities: [0x0001_0002, 0xffff_ff01] },
  },
  {
    name: 'large communities are sorted and deduplicated',
    extraAttributes:
      'c0 20 30 ffffffff0000000000000000 00000002 00000000 00000001 00000002 00000000 00000000 00000002 00000000 00000001',
    codecOptions: FOUR_OCTET_AS_OPTIONS,
    expected: { largeCommunities: ['2:0:0', '2:0:1', '4294967295:0:0'] },
  },
  {
    name: 'only transitive unknown attributes are kept, sorted and with their flags',
    extraAttributes: 'e0 64 01 aa c0 63 00 80 62 01 bb c0 10 08 0002fbf600000001',
    codecOptions: FOUR_OCTET_AS_OPTIONS,
    expected: {
      unknown: [
        { flags: 0xc0, code: 16, value: decodeHex('0002fbf600000001') },
        { flags: 0xc0, code: 99, value: new Uint8Array(0) },
        { flags: 0xe0, code: 100, value: decodeHex('aa') },
      ],
    },
  },
]
for (const { name, extraAttributes, codecOptions, expected } of VALUES) {
  test(`decodeUpdate handles the path attribute values of a BGP UPDATE: ${name}`, () => {
    const result = decodeBgpMessage(buildUpdateFromHex(`${BASE} ${extraAttributes}`, NET), codecOptions)
    assert(!('malformed' in result) && result.type === 'update')
    const asPath = [{ type: 'sequence' as const, asns: [64502] }]
    assert.deepEqual(result.attributes, { origin: 'igp', asPath, ...expected })
    assert.deepEqual(result.reach[0]?.nextHops.map(formatIp), ['10.9.0.2'])
  })
}

for (const { extraBytes, outcome } of [
  { extraBytes: 0, outcome: 'fine +192.0.2.0/24' },
  { extraBytes: 1, outcome: 'withdraw -192.0.2.0/24' },
] as const) {
  test(`decodeUpdate accepts an AS path of 2,048 numbers and treats one of 2,049 as withdrawn: ${2048 + extraBytes} numbers`, () => {
    const segments = [...Array.from({ length: 8 }, () => 255), 8 + extraBytes]
      .map((count) => buildSegmentHex(count))
      .join('')
    const length = (segments.length / 2).toString(16).padStart(4, '0')
    const bytes = buildUpdateFromHex(`${ORIGIN} 50 02 ${length} ${segments} ${NEXT_HOP}`, NET)
    assert.equal(summarizeResult(decodeBgpMessage(bytes, EXTENDED)), outcome)
  })
}

function buildSegmentHex(count: number): string {
  return `02${count.toString(16).padStart(2, '0')}${'0000fbf6'.repeat(count)}`
}
