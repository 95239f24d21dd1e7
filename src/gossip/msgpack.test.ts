// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHex, encodeHex } from '../net/mac-and-hex.ts'
import { decodeMsgpackMap, type MsgpackScalar, MsgpackScanner, MsgpackWriter } from './msgpack.ts'

/** Each case gives the encoding and the decoded value of the map field `a`. */
const VALUES: readonly Readonly<{ name: string; hex: string; value: MsgpackScalar }>[] = [
  { name: '0', hex: '00', value: 0 },
  { name: '127', hex: '7f', value: 127 },
  { name: '128 as uint 8', hex: 'cc80', value: 128 },
  { name: '65,535 as uint 16', hex: 'cdffff', value: 65_535 },
  { name: 'the maximum uint 32', hex: 'ceffffffff', value: 4_294_967_295 },
  { name: '2³² as uint 64', hex: 'cf0000000100000000', value: 4_294_967_296 },
  { name: '−1', hex: 'ff', value: -1 },
  { name: '−32', hex: 'e0', value: -32 },
  { name: '−128', hex: 'd080', value: -128 },
  { name: '127 as int 8', hex: 'd07f', value: 127 },
  { name: '128 as int 16', hex: 'd10080', value: 128 },
  { name: '−1 as int 16', hex: 'd1ffff', value: -1 },
  { name: '40,000 as int 32', hex: 'd200009c40', value: 40_000 },
  { name: '−2⁶³', hex: 'd38000000000000000', value: -(2 ** 63) },
  { name: 'the maximum uint 64', hex: 'cfffffffffffffffff', value: 2 ** 64 },
  { name: '−1 as int 64', hex: 'd3ffffffffffffffff', value: -1 },
  { name: 'nothing', hex: 'c0', value: null },
  { name: 'false', hex: 'c2', value: false },
  { name: 'true', hex: 'c3', value: true },
  { name: 'raw', hex: 'a26162', value: decodeHex('6162') },
  { name: 'raw 16', hex: 'da00026162', value: decodeHex('6162') },
  { name: 'raw 32', hex: 'db000000026162', value: decodeHex('6162') },
  { name: 'str 8', hex: 'd9026162', value: decodeHex('6162') },
  { name: 'bin 8', hex: 'c4026162', value: decodeHex('6162') },
  { name: 'bin 16', hex: 'c500026162', value: decodeHex('6162') },
  { name: 'bin 32', hex: 'c6000000026162', value: decodeHex('6162') },
  { name: 'raw bytes that are not UTF-8', hex: 'a2fffe', value: decodeHex('fffe') },
  { name: 'a float', hex: 'ca3f800000', value: undefined },
  { name: 'a double', hex: 'cb3ff0000000000000', value: undefined },
  { name: 'an array', hex: '93010203', value: undefined },
  { name: 'an array of arrays', hex: '9292010201', value: undefined },
  { name: 'a map', hex: '81a16101', value: undefined },
  { name: 'array 16', hex: 'dc000101', value: undefined },
  { name: 'map 32', hex: 'df000000010102', value: undefined },
  { name: 'fixext 1', hex: 'd405ff', value: undefined },
  { name: 'fixext 16', hex: `d805${'00'.repeat(16)}`, value: undefined },
  { name: 'ext 8', hex: 'c7030501 0203', value: undefined },
  { name: 'an empty ext 8', hex: 'c70005', value: undefined },
]
for (const { name, hex, value } of VALUES) {
  test(`decodeMsgpackMap parses a msgpack field and detects every truncation: ${name}`, () => {
    const bytes = decodeHex(`82a161${hex}a16207`)
    const unpacked = decodeMsgpackMap(bytes, 0)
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
      assert.equal(decodeMsgpackMap(bytes.subarray(0, length), 0), 'truncated')
    }
  })
}

const FIELDS_65 = `de0041${Array.from({ length: 65 }, (_, i) => `a2${(0x4040 + i).toString(16)}00`).join('')}`
const MAPS: readonly Readonly<{ name: string; hex: string; expected: [string, MsgpackScalar][] | string }>[] = [
  { name: 'accepts an empty map', hex: '80', expected: [] },
  { name: 'accepts map 16', hex: 'de0001a16101', expected: [['a', 1]] },
  { name: 'accepts map 32', hex: 'df00000001a16101', expected: [['a', 1]] },
  { name: 'accepts a key encoded as str 8', hex: '81d9016101', expected: [['a', 1]] },
  { name: 'uses the last value of a duplicated key', hex: '82a16101a16102', expected: [['a', 2]] },
  { name: 'accepts an empty key', hex: '81a001', expected: [['', 1]] },
  { name: 'rejects a number as key', hex: '810101', expected: 'notMsgpack' },
  { name: 'rejects an array as key', hex: '81900101', expected: 'notMsgpack' },
  { name: 'rejects a value with the unused tag 0xc1', hex: '81a161c1', expected: 'notMsgpack' },
  { name: 'rejects the unused tag 0xc1 in a nested array', hex: '81a16191 91c1', expected: 'notMsgpack' },
  { name: 'rejects a map with 65 fields', hex: FIELDS_65, expected: 'notMsgpack' },
  { name: 'rejects a map that declares 4 billion fields', hex: 'dfffffffff', expected: 'notMsgpack' },
  { name: 'rejects an array in place of a map', hex: '9107', expected: 'notMsgpack' },
  { name: 'rejects nil in place of a map', hex: 'c0', expected: 'notMsgpack' },
  {
    name: 'reports an array that declares 4 billion elements as truncated',
    hex: '81a161ddffffffff',
    expected: 'truncated',
  },
  { name: 'reports a raw value that declares 4 GiB as truncated', hex: '81a161dbffffffff', expected: 'truncated' },
]
for (const { name, hex, expected } of MAPS) {
  test(`the MessagePack map decoder for gossip messages ${name}`, () => {
    const unpacked = decodeMsgpackMap(decodeHex(hex), 0)
    assert.deepEqual(typeof unpacked === 'object' ? [...unpacked.fields] : unpacked, expected)
  })
}

test('decodeMsgpackMap skips 100,000 nested arrays without overflowing the stack', () => {
  const bytes = Buffer.concat([decodeHex('81a161'), Buffer.alloc(100_000, 0x91), decodeHex('00')])
  const unpacked = decodeMsgpackMap(bytes, 0)
  assert(typeof unpacked === 'object')
  assert.equal(unpacked.end, bytes.length)
})

test('MsgpackScanner finds the end of values that arrive incrementally and enforces its size limit', () => {
  const bytes = decodeHex('82a161cd1234a1629301a2626203 07')
  const scanner = new MsgpackScanner(0, 2, 100)
  for (let length = 0; length < bytes.length; length++) {
    assert.equal(scanner.advance(bytes.subarray(0, length)), 'more')
  }
  assert.equal(scanner.advance(bytes), 'done')
  assert.equal(scanner.at, bytes.length)
  assert.equal(new MsgpackScanner(0, 2, bytes.length - 1).advance(bytes), 'tooLarge')
  assert.equal(
    new MsgpackScanner(0, 1, 100).advance(decodeHex('dd00000064')),
    'tooLarge',
    'the declared count alone exceeds the limit',
  )
})

const WRITTEN: readonly Readonly<{ name: string; write: (packer: MsgpackWriter) => MsgpackWriter; hex: string }>[] = [
  { name: 'unsigned', write: (p) => p.unsigned(0).unsigned(127).unsigned(128).unsigned(255), hex: '007fcc80ccff' },
  {
    name: '16-bit and 32-bit unsigned integers',
    write: (p) => p.unsigned(256).unsigned(65_536).unsigned(4_294_967_295),
    hex: 'cd0100ce00010000ceffffffff',
  },
  { name: 'signed', write: (p) => p.signed(127).signed(128).signed(255), hex: '7fd10080d100ff' },
  {
    name: '16-bit and 32-bit signed integers',
    write: (p) => p.signed(32_767).signed(32_768).signed(70_000),
    hex: 'd17fffd200008000d200011170',
  },
  {
    name: 'raw',
    write: (p) => p.text('').text('ab').rawOrNil(decodeHex('')).rawOrNil(decodeHex('01')),
    hex: 'a0a26162c0a101',
  },
  { name: 'a raw value of 31 bytes', write: (p) => p.raw(new Uint8Array(31)), hex: `bf${'00'.repeat(31)}` },
  { name: 'a raw value of 32 bytes', write: (p) => p.raw(new Uint8Array(32)), hex: `da0020${'00'.repeat(32)}` },
  {
    name: 'a raw value of 65,536 bytes',
    write: (p) => p.raw(new Uint8Array(65_536)),
    hex: `db00010000${'00'.repeat(65_536)}`,
  },
  { name: 'non-ASCII text', write: (p) => p.text('é'), hex: 'a2c3a9' },
  { name: 'a map', write: (p) => p.map(2).boolean(true).boolean(false), hex: '82c3c2' },
]
for (const { name, write, hex } of WRITTEN) {
  test(`the MessagePack writer for gossip messages encodes ${name}`, () => {
    assert.equal(encodeHex(write(new MsgpackWriter()).finish()), hex)
  })
}
