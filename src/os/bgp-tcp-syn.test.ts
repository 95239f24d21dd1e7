// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSeededRandomInt } from '../../test/framework/seeded-random.ts'
import { decodeHex } from '../net/mac-and-hex.ts'
import { parseSavedTcpSyn, type TcpSynSecurityInfo } from './bgp-tcp-listen.ts'

const hex = (text: string) => decodeHex(text.replaceAll(/\s/g, ''))

const IPV4 = '45c0 0040 0000 4000 ff06 3cb6 7f000001 7f000001'
const IPV4_LONG = '46c0 0044 0000 4000 fe06 3cb6 7f000001 7f000001 94040000'
const IPV6 = `60000000 002c 06 01 ${'20010db8000000000000000000000001'.repeat(2)}`
const tcp = (headerWords: string) => `b0c4 00b3 00000001 00000000 ${headerWords}02 faf0 0000 0000`
const MSS = '0204ffd7'
const SIGNED = `0101 1312 ${'ab'.repeat(16)}`

const HEADERS: readonly Readonly<{ name: string; text: string; expected: TcpSynSecurityInfo | null }>[] = [
  {
    name: 'parseSavedTcpSyn parses an IPv4 SYN without TCP options',
    text: `${IPV4} ${tcp('50')}`,
    expected: { ttl: 255, isSigned: false },
  },
  {
    name: 'parseSavedTcpSyn parses an unsigned IPv4 SYN',
    text: `${IPV4} ${tcp('60')} ${MSS}`,
    expected: { ttl: 255, isSigned: false },
  },
  {
    name: 'parseSavedTcpSyn detects the MD5 signature of an IPv4 SYN',
    text: `${IPV4} ${tcp('a0')} ${SIGNED}`,
    expected: { ttl: 255, isSigned: true },
  },
  {
    name: 'parseSavedTcpSyn detects the MD5 signature of an IPv4 SYN with IP options',
    text: `${IPV4_LONG} ${tcp('b0')} ${MSS} ${SIGNED}`,
    expected: { ttl: 254, isSigned: true },
  },
  {
    name: 'parseSavedTcpSyn detects the MD5 signature of an IPv6 SYN',
    text: `${IPV6} ${tcp('a0')} ${SIGNED}`,
    expected: { ttl: 1, isSigned: true },
  },
  {
    name: 'parseSavedTcpSyn parses an unsigned IPv6 SYN',
    text: `${IPV6} ${tcp('60')} ${MSS}`,
    expected: { ttl: 1, isSigned: false },
  },
  {
    name: 'parseSavedTcpSyn ignores an MD5 signature after the end-of-options marker',
    text: `${IPV4} ${tcp('b0')} 00000000 ${SIGNED}`,
    expected: { ttl: 255, isSigned: false },
  },
  {
    name: 'parseSavedTcpSyn ignores an MD5 option of the wrong length',
    text: `${IPV4} ${tcp('60')} 13040000`,
    expected: { ttl: 255, isSigned: false },
  },
  {
    name: 'parseSavedTcpSyn treats a SYN whose last option has no length byte as unsigned',
    text: `${IPV4} ${tcp('60')} 01010102`,
    expected: { ttl: 255, isSigned: false },
  },
  {
    name: 'parseSavedTcpSyn treats a SYN with an option of length 0 as unsigned',
    text: `${IPV4} ${tcp('60')} 02000000`,
    expected: { ttl: 255, isSigned: false },
  },
  { name: 'UDP', text: `${IPV4.replace('ff06', 'ff11')} ${tcp('50')}`, expected: null },
  {
    name: 'parseSavedTcpSyn rejects IPv6 with an extension header',
    text: `${IPV6.replace(' 06 ', ' 00 ')} ${tcp('50')}`,
    expected: null,
  },
  {
    name: 'parseSavedTcpSyn rejects an IPv4 header length below 20 bytes',
    text: `${IPV4.replace('45c0', '44c0')} ${tcp('50')}`,
    expected: null,
  },
  { name: 'parseSavedTcpSyn rejects a TCP header length below 20 bytes', text: `${IPV4} ${tcp('40')}`, expected: null },
  {
    name: 'parseSavedTcpSyn rejects a TCP header length beyond the end of the data',
    text: `${IPV4} ${tcp('60')}`,
    expected: null,
  },
  { name: 'parseSavedTcpSyn rejects an unknown IP version', text: `70${IPV4.slice(2)} ${tcp('50')}`, expected: null },
  { name: 'nothing', text: '', expected: null },
]
for (const { name, text, expected } of HEADERS) {
  test(name, () => {
    const bytes = hex(text)
    assert.deepEqual(parseSavedTcpSyn(bytes), expected)
    for (let length = 0; length < bytes.length; length++) {
      assert.equal(parseSavedTcpSyn(bytes.subarray(0, length)), null, `${length}`)
    }
  })
}

test('the TCP SYN parser of the BGP listener never throws on randomly mutated headers', () => {
  const vectors = HEADERS.map(({ text }) => hex(text)).filter(({ length }) => length > 0)
  const random = createSeededRandomInt(1)
  for (let round = 0; round < 20_000; round++) {
    const bytes = vectors[round % vectors.length]?.slice() ?? new Uint8Array()
    for (let i = random(4); i >= 0; i--) bytes[random(bytes.length)] = random(256)
    const syn = parseSavedTcpSyn(bytes)
    if (syn) assert.ok(syn.ttl >= 0 && syn.ttl < 256)
  }
})
