// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildUpdateFromHex,
  FOUR_OCTET_AS_OPTIONS,
  TWO_OCTET_AS_OPTIONS,
} from '../../../test/framework/builders/bgp/bgp-vectors.ts'
import { encodeHex } from '../../net/mac-and-hex.ts'
import { decodeAsPath, encodeAsPath } from './as-path.ts'
import { encodePathAttributes } from './attribute-encode.ts'
import { decodeBgpMessage } from './codec.ts'
import type { AsPathSegment, PathAttributes } from './message-types.ts'

const TYPES = { '(': 'confedSequence', '{': 'set', '[': 'confedSet', '': 'sequence' } as const

/** Parses an AS path such as `64500 64501 {1 2} (3)`, which has a sequence, a set and a confederation sequence. */
function parsePath(text: string): AsPathSegment[] {
  return [...text.matchAll(/([({[]?)([\d ]*\d)/g)].map(([, mark = '', asns = '']) => ({
    type: TYPES[mark === '(' || mark === '{' || mark === '[' ? mark : ''],
    asns: asns.trim().split(' ').map(Number),
  }))
}

const ORIGIN = '40 01 01 00'
const NEXT_HOP = '40 03 04 0a090002'
const NET = '18 c00002'
const toHexByte = (value: number): string => value.toString(16).padStart(2, '0')

function encodeAttribute(head: string, value: Uint8Array): string {
  return `${head} ${toHexByte(value.length)} ${encodeHex(value)}`
}

/** Decodes an UPDATE from a 2-octet AS speaker. Returns its attributes, or a description of its error. */
function decodeAttributes(more: string): PathAttributes | string {
  const result = decodeBgpMessage(buildUpdateFromHex(`${ORIGIN} ${NEXT_HOP} ${more}`, NET), TWO_OCTET_AS_OPTIONS)
  assert(!('malformed' in result) && result.type === 'update')
  return result.updateError === null
    ? result.attributes
    : `${result.updateError.treatment} ${result.updateError.reason}`
}

/** Each case has a name, AS_PATH, AS4_PATH and the expected merged path (RFC 6793 §4.2.3). */
const MERGE_CASES: Readonly<{ name: string; asPath: string; as4Path: string; merged: string }>[] = [
  { name: 'AS4_PATH covers the whole path', asPath: '23456', as4Path: '4200000001', merged: '4200000001' },
  {
    name: '2-octet speakers prepended hops',
    asPath: '1 2 23456 3',
    as4Path: '4200000001 3',
    merged: '1 2 4200000001 3',
  },
  { name: 'equal length but different numbers', asPath: '1 2', as4Path: '3 4', merged: '3 4' },
  { name: 'AS4_PATH is longer than AS_PATH', asPath: '1 23456', as4Path: '2 3 4200000001', merged: '1 23456' },
  { name: 'a set is one hop', asPath: '1 {23456 2}', as4Path: '{4200000001 2 3}', merged: '1 {4200000001 2 3}' },
  {
    name: '2-octet speakers prepended a set',
    asPath: '{1 2} 3 23456',
    as4Path: '4200000001',
    merged: '{1 2} 3 4200000001',
  },
  {
    name: 'a set in AS4_PATH',
    asPath: '1 2 {23456 23456}',
    as4Path: '4200000001 {4200000002 4200000003}',
    merged: '1 4200000001 {4200000002 4200000003}',
  },
  {
    name: 'a leading confederation segment',
    asPath: '(5 6) 1 23456',
    as4Path: '4200000001',
    merged: '(5 6) 1 4200000001',
  },
  {
    name: 'a confederation segment after the retained hops',
    asPath: '1 (5) 23456',
    as4Path: '4200000001',
    merged: '1 (5) 4200000001',
  },
  {
    name: 'a confederation segment after the replaced hops',
    asPath: '1 2 23456 (5)',
    as4Path: '4200000001',
    merged: '1 2 4200000001',
  },
  {
    name: 'AS4_PATH replaces a set',
    asPath: '{1 2} 23456',
    as4Path: '4200000001 4200000002',
    merged: '4200000001 4200000002',
  },
  {
    name: 'a confederation segment in AS4_PATH is dropped',
    asPath: '1 23456',
    as4Path: '(7) 4200000001',
    merged: '1 4200000001',
  },
  { name: 'AS4_PATH has only a confederation segment', asPath: '1 23456', as4Path: '(7)', merged: '1 23456' },
]
for (const { name, asPath, as4Path, merged } of MERGE_CASES) {
  test(`AS_PATH ${asPath} and AS4_PATH ${as4Path} merge to ${merged} (${name})`, () => {
    const old = encodeAttribute('40 02', encodeAsPath(parsePath(asPath), 2))
    const result = decodeAttributes(`${old} ${encodeAttribute('c0 11', encodeAsPath(parsePath(as4Path), 4))}`)
    assert.deepEqual(result, { origin: 'igp', asPath: parsePath(merged) })
  })
}

const OLD_PATH = encodeAttribute('40 02', encodeAsPath(parsePath('1 23456'), 2))
const NEW_PATH = encodeAttribute('c0 11', encodeAsPath(parsePath('4200000001'), 4))
const TRANS = 'c0 07 06 5ba00a090002'
const NEW_AGGREGATOR = 'c0 12 08 fa56ea010a090003'
const AGGREGATORS: Readonly<{ name: string; extraAttributes: string; expected: PathAttributes }>[] = [
  {
    name: 'replaces an AGGREGATOR of AS_TRANS with AS4_AGGREGATOR',
    extraAttributes: `${TRANS} ${NEW_AGGREGATOR} ${NEW_PATH}`,
    expected: { asPath: parsePath('1 4200000001'), aggregator: { asn: 4_200_000_001, address: 0x0a09_0003 } },
  },
  {
    name: 'ignores AS4_AGGREGATOR and AS4_PATH if AGGREGATOR is not AS_TRANS',
    extraAttributes: `c0 07 06 fbf60a090002 ${NEW_AGGREGATOR} ${NEW_PATH}`,
    expected: { asPath: parsePath('1 23456'), aggregator: { asn: 64502, address: 0x0a09_0002 } },
  },
  {
    name: 'keeps an AGGREGATOR of AS_TRANS without AS4_AGGREGATOR',
    extraAttributes: `${TRANS} ${NEW_PATH}`,
    expected: { asPath: parsePath('1 4200000001'), aggregator: { asn: 23456, address: 0x0a09_0002 } },
  },
  {
    name: 'ignores AS4_AGGREGATOR without AGGREGATOR',
    extraAttributes: `${NEW_AGGREGATOR} ${NEW_PATH}`,
    expected: { asPath: parsePath('1 4200000001') },
  },
]
for (const { name, extraAttributes, expected } of AGGREGATORS) {
  test(`the BGP UPDATE decoder ${name}`, () => {
    assert.deepEqual(decodeAttributes(`${OLD_PATH} ${extraAttributes}`), { origin: 'igp', ...expected })
  })
}

const ERROR_CASES: Readonly<{ name: string; extraAttributes: string; outcome: string }>[] = [
  {
    name: 'a truncated AS4_PATH',
    extraAttributes: 'c0 11 07 0202fa56ea0100',
    outcome: 'attributeDiscard as4Path: empty or truncated segment',
  },
  {
    name: 'an AS4_PATH with segment type 9',
    extraAttributes: 'c0 11 06 0901fa56ea01',
    outcome: 'attributeDiscard as4Path: segment type 9',
  },
  {
    name: 'an AS4_PATH with AS number 0',
    extraAttributes: 'c0 11 06 020100000000',
    outcome: 'attributeDiscard as4Path: AS number 0',
  },
  { name: 'an empty AS4_PATH', extraAttributes: 'c0 11 00', outcome: 'attributeDiscard as4Path: 0 bytes' },
  {
    name: 'an AS4_AGGREGATOR of 6 bytes',
    extraAttributes: `${TRANS} c0 12 06 fbf60a090003`,
    outcome: 'attributeDiscard as4Aggregator: 6 bytes',
  },
  {
    name: 'an AS4_AGGREGATOR with AS number 0',
    extraAttributes: `${TRANS} c0 12 08 000000000a090003`,
    outcome: 'attributeDiscard as4Aggregator: AS number 0',
  },
]
for (const { name, extraAttributes, outcome } of ERROR_CASES) {
  test(`the BGP UPDATE decoder discards only the attribute, and keeps the route, for ${name}`, () =>
    assert.equal(decodeAttributes(`${OLD_PATH} ${extraAttributes}`), outcome))
}

test('UPDATE decoder treats the route as withdrawn if AS4_PATH is flagged well-known (RFC 7606 §3 c)', () => {
  assert.equal(decodeAttributes(`${OLD_PATH} 40 11 06 0201fa56ea01`), 'treatAsWithdraw as4Path: flags 40')
})

const TEXT_PATHS = ['', '1', '64500 4200000001', '1 {2 3} 4', '(5) [6 7] 1']
for (const text of TEXT_PATHS) {
  test(`the AS path '${text}' survives encoding and decoding with 4-octet AS numbers`, () => {
    assert.deepEqual(decodeAsPath(encodeAsPath(parsePath(text), 4), 4), parsePath(text))
  })

  test(`the AS path '${text}' round-trips through AS_PATH and AS4_PATH for a peer that supports only 2-octet AS numbers`, () => {
    const bytes = encodePathAttributes({ origin: 'igp', asPath: parsePath(text) }, null, TWO_OCTET_AS_OPTIONS)
    const result = decodeBgpMessage(buildUpdateFromHex(`${encodeHex(bytes)} ${NEXT_HOP}`, NET), TWO_OCTET_AS_OPTIONS)
    assert(!('malformed' in result) && result.type === 'update')
    assert.deepEqual([result.attributes, result.updateError], [{ origin: 'igp', asPath: parsePath(text) }, null])
  })
}

function encodeToHex(attributes: PathAttributes, codecOptions = TWO_OCTET_AS_OPTIONS): string {
  return encodeHex(encodePathAttributes(attributes, null, codecOptions))
}

test('AS4_PATH and AS4_AGGREGATOR are sent only to 2-octet speakers, and only for 4-octet AS numbers', () => {
  const more: PathAttributes = { asPath: parsePath('(5) 4200000001'), aggregator: { asn: 4_200_000_001, address: 1 } }
  const less: PathAttributes = { asPath: parsePath('(5) 64500'), aggregator: { asn: 64500, address: 1 } }
  assert.equal(encodeToHex(less), '400208030100050201 fbf4 c00706fbf400000001'.replaceAll(' ', ''))
  assert.equal(
    encodeToHex(more),
    '400208030100050201 5ba0 c007065ba000000001 c01106 0201fa56ea01 c01208 fa56ea0100000001'.replaceAll(' ', ''),
  )
  assert.doesNotMatch(encodeToHex(more, FOUR_OCTET_AS_OPTIONS), /c011|c012/)
})

test('encodeAsPath splits segments with more than 255 AS numbers and omits empty segments', () => {
  const asns = Array.from({ length: 600 }, (_, index) => index + 1)

  const read = decodeAsPath(
    encodeAsPath(
      [
        { type: 'set', asns: [] },
        { type: 'sequence', asns },
      ],
      4,
    ),
    4,
  )

  assert(typeof read !== 'string')
  assert.deepEqual(
    read.map((segment) => segment.asns.length),
    [255, 255, 90],
  )
  assert.deepEqual(
    read.flatMap((segment) => segment.asns),
    asns,
  )
})

function encodeExtendedAttribute(head: string, value: Uint8Array): string {
  return `${head} ${value.length.toString(16).padStart(4, '0')} ${encodeHex(value)}`
}

test('merging AS_PATH and AS4_PATH never creates a segment with more than 255 AS numbers', () => {
  const old = Array.from({ length: 200 }, (_, index) => index + 1)
  const as4 = Array.from({ length: 100 }, (_, index) => 4_200_000_000 + index)
  const both = [{ type: 'sequence' as const, asns: [...old, ...as4.map(() => 23456)].slice(0, 255) }]
  const bytes = encodeAsPath([...both, { type: 'sequence', asns: Array.from({ length: 45 }, () => 23456) }], 2)
  const long = encodeAsPath([{ type: 'sequence', asns: as4 }], 4)
  const result = decodeAttributes(
    `${encodeExtendedAttribute('50 02', bytes)} ${encodeExtendedAttribute('d0 11', long)}`,
  )
  assert(typeof result !== 'string')
  assert.deepEqual(result.asPath, [
    { type: 'sequence', asns: old },
    { type: 'sequence', asns: as4 },
  ])
})
