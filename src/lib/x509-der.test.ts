// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as der from './x509.ts'

/**
 * Each case is [name, encoded value, expected hex]. Cases that cite a clause are examples from X.690; the others follow
 * from its rules.
 */
const ENCODING_CASES: readonly Readonly<{ name: string; encoded: Buffer; hex: string }>[] = [
  { name: 'the integer 0', encoded: der.encodeDerInteger(Buffer.from([0])), hex: '02 01 00' },
  { name: 'the integer 127', encoded: der.encodeDerInteger(Buffer.from([127])), hex: '02 01 7f' },
  {
    name: 'the integer 128 with a leading zero (X.690 §8.3)',
    encoded: der.encodeDerInteger(Buffer.from([128])),
    hex: '02 02 00 80',
  },
  {
    name: 'an integer without redundant leading zeros',
    encoded: der.encodeDerInteger(Buffer.from([0, 0, 1, 0])),
    hex: '02 02 01 00',
  },
  { name: 'the boolean true (X.690 §11.1)', encoded: der.encodeDerBoolean(true), hex: '01 01 ff' },
  { name: 'null', encoded: der.encodeDerNull(), hex: '05 00' },
  { name: 'an empty octet string', encoded: der.encodeDerOctetString(Buffer.from([])), hex: '04 00' },
  {
    name: 'a bit string (X.690 §8.6.4.2)',
    encoded: der.encodeDerBitString(Buffer.from('0a3b5f291cd0', 'hex'), 4),
    hex: '03 07 04 0a 3b 5f 29 1c d0',
  },
  { name: 'an OID (X.690 §8.19.5)', encoded: der.encodeDerOid('2.999.3'), hex: '06 03 88 37 03' },
  { name: 'the OID of subjectAltName', encoded: der.encodeDerOid('2.5.29.17'), hex: '06 03 55 1d 11' },
  { name: 'an OID with a three-byte arc', encoded: der.encodeDerOid('1.2.840.113549'), hex: '06 06 2a 86 48 86 f7 0d' },
  { name: 'printable', encoded: der.encodeDerPrintableString('Jones'), hex: '13 05 4a 6f 6e 65 73' },
  { name: 'explicit', encoded: der.encodeDerExplicitTag(0, der.encodeDerNull()), hex: 'a0 02 05 00' },
  { name: 'implicit', encoded: der.encodeDerImplicitTag(2, Buffer.from('a')), hex: '82 01 61' },
  { name: 'a set in a sequence', encoded: der.encodeDerSequence(der.encodeDerSet()), hex: '30 02 31 00' },
  {
    name: 'a time in 2049 as UTCTime',
    encoded: der.encodeDerTime(Date.UTC(2049, 11, 31, 23, 59, 59, 999)),
    hex: '17 0d 34 39 31 32 33 31 32 33 35 39 35 39 5a',
  },
  {
    name: 'a time in 2050 as GeneralizedTime',
    encoded: der.encodeDerTime(Date.UTC(2050, 0, 1)),
    hex: '18 0f 32 30 35 30 30 31 30 31 30 30 30 30 30 30 5a',
  },
]
for (const { name, encoded, hex } of ENCODING_CASES) {
  test(`the ASN.1 DER encoder for X.509 certificates encodes ${name}`, () =>
    assert.equal(encoded.toString('hex'), hex.replaceAll(' ', '')))
}

/** Each case is [content length, expected tag and length bytes]. */
const LENGTH_CASES: readonly Readonly<{ length: number; header: string }>[] = [
  { length: 127, header: '047f' },
  { length: 128, header: '048180' },
  { length: 255, header: '0481ff' },
  { length: 256, header: '04820100' },
  { length: 65_536, header: '0483010000' },
]
for (const { length, header } of LENGTH_CASES) {
  test(`DER encoder encodes the length of a ${length}-byte octet string`, () => {
    const encoded = der.encodeDerOctetString(Buffer.alloc(length, 7))
    assert.equal(encoded.subarray(0, header.length / 2).toString('hex'), header)
    assert.equal(encoded.length, header.length / 2 + length)
  })
}
