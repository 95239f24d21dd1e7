// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as der from './x509.ts'

/**
 * Each case is [name, encoded value, expected hex]. Cases that cite a clause are examples from X.690; the others follow
 * from its rules.
 */
const ENCODING_CASES: readonly (readonly [string, Buffer, string])[] = [
  ['the integer 0', der.derInteger(Buffer.from([0])), '02 01 00'],
  ['the integer 127', der.derInteger(Buffer.from([127])), '02 01 7f'],
  ['the integer 128 with a leading zero (X.690 §8.3)', der.derInteger(Buffer.from([128])), '02 02 00 80'],
  ['an integer without redundant leading zeros', der.derInteger(Buffer.from([0, 0, 1, 0])), '02 02 01 00'],
  ['the boolean true (X.690 §11.1)', der.derBoolean(true), '01 01 ff'],
  ['null', der.derNull(), '05 00'],
  ['an empty octet string', der.derOctetString(Buffer.from([])), '04 00'],
  [
    'a bit string (X.690 §8.6.4.2)',
    der.derBitString(Buffer.from('0a3b5f291cd0', 'hex'), 4),
    '03 07 04 0a 3b 5f 29 1c d0',
  ],
  ['an OID (X.690 §8.19.5)', der.derOid('2.999.3'), '06 03 88 37 03'],
  ['the OID of subjectAltName', der.derOid('2.5.29.17'), '06 03 55 1d 11'],
  ['an OID with a three-byte arc', der.derOid('1.2.840.113549'), '06 06 2a 86 48 86 f7 0d'],
  ['printable', der.derPrintableString('Jones'), '13 05 4a 6f 6e 65 73'],
  ['explicit', der.derExplicit(0, der.derNull()), 'a0 02 05 00'],
  ['implicit', der.derImplicit(2, Buffer.from('a')), '82 01 61'],
  ['a set in a sequence', der.derSequence(der.derSet()), '30 02 31 00'],
  [
    'a time in 2049 as UTCTime',
    der.derTime(Date.UTC(2049, 11, 31, 23, 59, 59, 999)),
    '17 0d 34 39 31 32 33 31 32 33 35 39 35 39 5a',
  ],
  [
    'a time in 2050 as GeneralizedTime',
    der.derTime(Date.UTC(2050, 0, 1)),
    '18 0f 32 30 35 30 30 31 30 31 30 30 30 30 30 30 5a',
  ],
]
for (const [name, encoded, hex] of ENCODING_CASES) {
  test(`DER encoder encodes ${name}`, () => assert.equal(encoded.toString('hex'), hex.replaceAll(' ', '')))
}

/** Each case is [content length, expected tag and length bytes]. */
const LENGTH_CASES: readonly (readonly [number, string])[] = [
  [127, '047f'],
  [128, '048180'],
  [255, '0481ff'],
  [256, '04820100'],
  [65_536, '0483010000'],
]
for (const [length, header] of LENGTH_CASES) {
  test(`DER encoder encodes the length of a ${length}-byte octet string`, () => {
    const encoded = der.derOctetString(Buffer.alloc(length, 7))
    assert.equal(encoded.subarray(0, header.length / 2).toString('hex'), header)
    assert.equal(encoded.length, header.length / 2 + length)
  })
}
