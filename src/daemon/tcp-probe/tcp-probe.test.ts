// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHex, encodeHex } from '../../net/mac-and-hex.ts'
import { computeLongestOutageMs, type TcpProbeAttempt } from './tcp-probe.ts'
import { encodeTcpSegment, parseSynAckPort } from './tcp-syn.ts'

const NODE = { mac: '02:00:00:00:00:0b', ip: 0xc0_a8_01_0b, port: 40_000 }
const ADDRESS = { mac: '02:00:00:00:00:0c', ip: 0xc0_a8_01_f0, port: 80 }

/**
 * Returns the one's complement sum of the 16-bit words, which is 0xffff if they include a correct checksum (RFC 1071).
 */
function computeOnesComplementSum(bytes: Uint8Array, start = 0): number {
  let total = start
  for (let at = 0; at < bytes.length; at += 2) total += ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0)
  return (total & 0xffff) + (total >>> 16)
}

test('encodeTcpSegment encodes a SYN with the given addresses and ports and valid checksums', () => {
  const frame = encodeTcpSegment('open', NODE, ADDRESS)
  assert.match(encodeHex(frame), /^02000000000c02000000000b08004500002800000000/)
  assert.equal(encodeHex(frame.subarray(26, 38)), 'c0a8010bc0a801f09c400050')
  assert.equal(computeOnesComplementSum(frame.subarray(14, 34)), 0xffff)
  assert.equal(computeOnesComplementSum(frame.subarray(26), 6 + 20), 0xffff)
})

const ETHERNET = '02000000000b02000000000c0800'
const REPLY_CASES: Readonly<{ name: string; hex: string; port: number | null }>[] = [
  {
    name: 'SYN-ACK',
    hex: `${ETHERNET}4500002c000040004006b67ac0a801f0c0a8010b00509c40000000010000000260 12faf0000000000204 05b4`,
    port: 40_000,
  },
  {
    name: 'SYN-ACK with IP options',
    hex: `${ETHERNET}46000030000040004006b67ac0a801f0c0a8010b01010101 00509c4000000001000000026012faf00000000002 0405b4`,
    port: 40_000,
  },
  {
    name: 'RST',
    hex: `${ETHERNET}45000028000040004006b67ac0a801f0c0a8010b00509c400000000100000002 5014faf000000000`,
    port: null,
  },
  {
    name: 'non-TCP packet',
    hex: `${ETHERNET}45000028000040004011b67ac0a801f0c0a8010b00509c400000000100000002 5012faf000000000`,
    port: null,
  },
  { name: 'truncated frame', hex: `${ETHERNET}4500002c00004000`, port: null },
  {
    name: 'headers longer than the frame',
    hex: `${ETHERNET}4f000028000040004006b67ac0a801f0c0a8010b00509c4000000001000000025012faf000000000`,
    port: null,
  },
]
for (const { name, hex, port } of REPLY_CASES) {
  test(`parseSynAckPort returns the local port only for a complete SYN-ACK: ${name}`, () =>
    assert.equal(parseSynAckPort(decodeHex(hex.replaceAll(' ', ''))), port))
}

/** Builds connection attempts 10 ms apart from a string in which `+` is accepted and `-` is lost. */
const parseAttempts = (signs: string): TcpProbeAttempt[] =>
  signs.split('').map((sign, at) => ({ atMs: at * 10, isAccepted: sign === '+' }))
const GAPS: Readonly<{ attempts: string; gapMs: number }>[] = [
  { attempts: '', gapMs: 0 },
  { attempts: '++++', gapMs: 0 },
  { attempts: '+-+', gapMs: 20 },
  { attempts: '+-++---+', gapMs: 40 },
  { attempts: '--+', gapMs: 20 },
  { attempts: '++--', gapMs: 20 },
  { attempts: '----', gapMs: 30 },
]
for (const { attempts, gapMs } of GAPS) {
  test(`computeLongestOutageMs for the attempts "${attempts}" is ${gapMs} ms`, () =>
    assert.equal(computeLongestOutageMs(parseAttempts(attempts)), gapMs))
}
