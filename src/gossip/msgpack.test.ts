// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex, toHex } from '../net/bytes.ts'
import { type MsgpackScalar, MsgpackScanner, MsgpackWriter, unpackMap } from './msgpack.ts'

/** Each case gives the encoding and the decoded value of the map field `a`. */
const VALUES: readonly (readonly [string, string, MsgpackScalar])[] = [
  ['0', '00', 0],
  ['127', '7f', 127],
  ['128 as uint 8', 'cc80', 128],
  ['65,535 as uint 16', 'cdffff', 65_535],
  ['the maximum uint 32', 'ceffffffff', 4_294_967_295],
  ['2³² as uint 64', 'cf0000000100000000', 4_294_967_296],
  ['−1', 'ff', -1],
  ['−32', 'e0', -32],
  ['−128', 'd080', -128],
  ['127 as int 8', 'd07f', 127],
  ['128 as int 16', 'd10080', 128],
  ['−1 as int 16', 'd1ffff', -1],
  ['40,000 as int 32', 'd200009c40', 40_000],
  ['−2⁶³', 'd38000000000000000', -(2 ** 63)],
  ['the maximum uint 64', 'cfffffffffffffffff', 2 ** 64],
  ['−1 as int 64', 'd3ffffffffffffffff', -1],
  ['nothing', 'c0', null],
  ['false', 'c2', false],
  ['true', 'c3', true],
  ['raw', 'a26162', fromHex('6162')],
  ['raw 16', 'da00026162', fromHex('6162')],
  ['raw 32', 'db000000026162', fromHex('6162')],
  ['str 8', 'd9026162', fromHex('6162')],
  ['bin 8', 'c4026162', fromHex('6162')],
  ['bin 16', 'c500026162', fromHex('6162')],
  ['bin 32', 'c6000000026162', fromHex('6162')],
  ['raw bytes that are not UTF-8', 'a2fffe', fromHex('fffe')],
  ['a float', 'ca3f800000', undefined],
  ['a double', 'cb3ff0000000000000', undefined],
  ['an array', '93010203', undefined],
  ['an array of arrays', '9292010201', undefined],
  ['a map', '81a16101', undefined],
  ['array 16', 'dc000101', undefined],
  ['map 32', 'df000000010102', undefined],
  ['fixext 1', 'd405ff', undefined],
  ['fixext 16', `d805${'00'.repeat(16)}`, undefined],
  ['ext 8', 'c7030501 0203', undefined],
  ['an empty ext 8', 'c70005', undefined],
]
for (const [name, hex, value] of VALUES) {
  test(`unpackMap parses a msgpack field and detects every truncation: ${name}`, () => {
    const bytes = fromHex(`82a161${hex}a16207`)
    const unpacked = unpackMap(bytes, 0)
    assert(typeof unpacked === 'object')
    assert.deepEqual(
      [...unpacked.fields],
      [
        ['a', value],
        ['b', 7],
      ],
    )
    assert.equal(unpacked.end, bytes.length)
    for (let length = 0; length < bytes.length; length++) {
      assert.equal(unpackMap(bytes.subarray(0, length), 0), 'truncated')
    }
  })
}

const FIELDS_65 = `de0041${Array.from({ length: 65 }, (_, i) => `a2${(0x4040 + i).toString(16)}00`).join('')}`
const MAPS: readonly (readonly [string, string, [string, MsgpackScalar][] | string])[] = [
  ['accepts an empty map', '80', []],
  ['accepts map 16', 'de0001a16101', [['a', 1]]],
  ['accepts map 32', 'df00000001a16101', [['a', 1]]],
  ['accepts a key encoded as str 8', '81d9016101', [['a', 1]]],
  ['uses the last value of a duplicated key', '82a16101a16102', [['a', 2]]],
  ['accepts an empty key', '81a001', [['', 1]]],
  ['rejects a number as key', '810101', 'notMsgpack'],
  ['rejects an array as key', '81900101', 'notMsgpack'],
  ['rejects a value with the unused tag 0xc1', '81a161c1', 'notMsgpack'],
  ['rejects the unused tag 0xc1 in a nested array', '81a16191 91c1', 'notMsgpack'],
  ['rejects a map with 65 fields', FIELDS_65, 'notMsgpack'],
  ['rejects a map that declares 4 billion fields', 'dfffffffff', 'notMsgpack'],
  ['rejects an array in place of a map', '9107', 'notMsgpack'],
  ['rejects nil in place of a map', 'c0', 'notMsgpack'],
  ['reports an array that declares 4 billion elements as truncated', '81a161ddffffffff', 'truncated'],
  ['reports a raw value that declares 4 GiB as truncated', '81a161dbffffffff', 'truncated'],
]
for (const [name, hex, expected] of MAPS) {
  test(`unpackMap ${name}`, () => {
    const unpacked = unpackMap(fromHex(hex), 0)
    assert.deepEqual(typeof unpacked === 'object' ? [...unpacked.fields] : unpacked, expected)
  })
}

test('unpackMap skips 100,000 nested arrays without overflowing the stack', () => {
  const bytes = Buffer.concat([fromHex('81a161'), Buffer.alloc(100_000, 0x91), fromHex('00')])
  const unpacked = unpackMap(bytes, 0)
  assert(typeof unpacked === 'object')
  assert.equal(unpacked.end, bytes.length)
})

test('MsgpackScanner finds the end of values that arrive incrementally and enforces its size limit', () => {
  const bytes = fromHex('82a161cd1234a1629301a2626203 07')
  const scanner = new MsgpackScanner(0, 2, 100)
  for (let length = 0; length < bytes.length; length++) {
    assert.equal(scanner.advance(bytes.subarray(0, length)), 'more')
  }
  assert.equal(scanner.advance(bytes), 'done')
  assert.equal(scanner.at, bytes.length)
  assert.equal(new MsgpackScanner(0, 2, bytes.length - 1).advance(bytes), 'tooLarge')
  assert.equal(
    new MsgpackScanner(0, 1, 100).advance(fromHex('dd00000064')),
    'tooLarge',
    'the declared count alone exceeds the limit',
  )
})

const WRITTEN: readonly (readonly [string, (packer: MsgpackWriter) => MsgpackWriter, string])[] = [
  ['unsigned', (p) => p.unsigned(0).unsigned(127).unsigned(128).unsigned(255), '007fcc80ccff'],
  [
    '16-bit and 32-bit unsigned integers',
    (p) => p.unsigned(256).unsigned(65_536).unsigned(4_294_967_295),
    'cd0100ce00010000ceffffffff',
  ],
  ['signed', (p) => p.signed(127).signed(128).signed(255), '7fd10080d100ff'],
  [
    '16-bit and 32-bit signed integers',
    (p) => p.signed(32_767).signed(32_768).signed(70_000),
    'd17fffd200008000d200011170',
  ],
  ['raw', (p) => p.text('').text('ab').rawOrNil(fromHex('')).rawOrNil(fromHex('01')), 'a0a26162c0a101'],
  ['a raw value of 31 bytes', (p) => p.raw(new Uint8Array(31)), `bf${'00'.repeat(31)}`],
  ['a raw value of 32 bytes', (p) => p.raw(new Uint8Array(32)), `da0020${'00'.repeat(32)}`],
  ['a raw value of 65,536 bytes', (p) => p.raw(new Uint8Array(65_536)), `db00010000${'00'.repeat(65_536)}`],
  ['non-ASCII text', (p) => p.text('é'), 'a2c3a9'],
  ['a map', (p) => p.map(2).boolean(true).boolean(false), '82c3c2'],
]
for (const [name, write, hex] of WRITTEN) {
  test(`MsgpackWriter encodes ${name}`, () => {
    assert.equal(toHex(write(new MsgpackWriter()).finish()), hex)
  })
}
