// SPDX-License-Identifier: Apache-2.0
/**
 * Tests RFC 7606 error handling: which UPDATE errors reset the session, which cause treat-as-withdraw, and which are
 * ignored.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildUpdateFromHex,
  FOUR_OCTET_AS_OPTIONS,
  frameBgpMessage,
  IBGP_OPTIONS,
  TWO_OCTET_AS_OPTIONS,
} from '../../../test/fuzz/bgp-vectors.ts'
import { fromHex, toHex } from '../../net/bytes.ts'
import { formatIp } from '../../net/ip.ts'
import { formatCidr } from '../../net/prefix.ts'
import { decodeBgpMessage } from './codec.ts'
import type { BgpMessage, CodecOptions, MalformedMessage, PathAttributes, UpdateMessage } from './message.ts'

const ORIGIN = '40 01 01 00'
const AS_PATH = '40 02 06 0201 0000fbf6'
const NEXT_HOP = '40 03 04 0a090002'
const BASE = `${ORIGIN} ${AS_PATH} ${NEXT_HOP}`
const BASE6 = `${ORIGIN} ${AS_PATH}`
const NET = '18 c00002'
const HOP6 = '20010db8000900000000000000000002'
const LINK6 = 'fe800000000000000000000000000002'
const MP_REACH = `80 0e 1c 0002 01 10 ${HOP6} 00 30 20010db8000c`
const MP_UNREACH = '80 0f 0a 0002 01 30 20010db8000d'
const EXTENDED: CodecOptions = { ...FOUR_OCTET_AS_OPTIONS, maxBytes: 65_535 }
const NO_EXTENDED_NEXT_HOP: CodecOptions = { ...FOUR_OCTET_AS_OPTIONS, extendedNextHop: new Set() }
const ONLY_IPV4: CodecOptions = { ...FOUR_OCTET_AS_OPTIONS, families: new Set(['ipv4']) }
const ONLY_IPV6: CodecOptions = { ...FOUR_OCTET_AS_OPTIONS, families: new Set(['ipv6']) }

/**
 * Summarizes a decode result as the treatment of its most severe error, followed by withdrawn (`-`) and reachable (`+`)
 * prefixes.
 */
function summarizeResult(result: BgpMessage | MalformedMessage): string {
  if ('malformed' in result) return `reset ${result.malformed.code}/${result.malformed.subcode}`
  assert(result.type === 'update')
  assert([...result.reach, ...result.unreach].every(({ prefixes }) => prefixes.length > 0))
  if (result.updateError?.treatment === 'treatAsWithdraw') assert.deepEqual(result.attributes, {})
  const parts = [
    result.updateError === null
      ? 'fine'
      : { treatAsWithdraw: 'withdraw', attributeDiscard: 'discard' }[result.updateError.treatment],
    ...result.unreach.flatMap(({ prefixes }) => prefixes.map((prefix) => `-${formatCidr(prefix)}`)),
    ...result.reach.flatMap(({ prefixes }) => prefixes.map((prefix) => `+${formatCidr(prefix)}`)),
    ...(result.endOfRib ? [`end of ${result.endOfRib}`] : []),
  ]
  return parts.join(' ')
}

type Row = [
  name: string,
  attributes: string,
  outcome: string,
  more?: Partial<{ nlri: string; gone: string; by: CodecOptions }>,
]

/** Each UPDATE has the row's attributes and announces 192.0.2.0/24 unless the row overrides the NLRI. */
const ROWS: Row[] = [
  ['valid attributes', BASE, 'fine +192.0.2.0/24'],
  ['attributes in reverse order', `${NEXT_HOP} ${AS_PATH} ${ORIGIN}`, 'fine +192.0.2.0/24'],

  // Attribute lengths (RFC 7606 §4).
  ['an attribute that overruns the field', `${BASE} 80 04 05 00000000`, 'withdraw -192.0.2.0/24'],
  ['an attribute truncated after its flags', `${BASE} 80`, 'withdraw -192.0.2.0/24'],
  ['an attribute without a length', `${BASE} 80 04`, 'withdraw -192.0.2.0/24'],
  ['a truncated extended length', `${BASE} 90 04 00`, 'withdraw -192.0.2.0/24'],
  ['an extended length that consumes the value', `${BASE} 50 05 04 00000064`, 'withdraw -192.0.2.0/24'],
  ['an extended length for a short value', `${BASE} 90 04 0004 00000007`, 'fine +192.0.2.0/24'],
  ['an overrunning attribute and no NLRI', `${BASE} 80 04 05 00000000`, 'reset 3/1', { nlri: '' }],
  ['no attributes', '', 'withdraw -192.0.2.0/24'],
  ['no attributes and a withdrawn prefix', '', 'withdraw -198.51.100.0/24 -192.0.2.0/24', { gone: '18 c63364' }],

  // Attribute flags (RFC 7606 §3 c) and duplicates (§3 g).
  ['ORIGIN without the Transitive flag', `00 01 01 00 ${AS_PATH} ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['AS_PATH flagged optional', `${ORIGIN} c0 02 06 0201 0000fbf6 ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['MED flagged transitive', `${BASE} c0 04 04 00000007`, 'withdraw -192.0.2.0/24'],
  ['communities flagged well-known', `${BASE} 40 08 04 fbf60001`, 'withdraw -192.0.2.0/24'],
  ['ATOMIC_AGGREGATE flagged optional', `${BASE} c0 06 00`, 'withdraw -192.0.2.0/24'],
  ['AGGREGATOR flagged well-known', `${BASE} 40 07 08 0000fbf60a090002`, 'withdraw -192.0.2.0/24'],
  ['Partial and unused flags on ORIGIN', `6f 01 01 00 ${AS_PATH} ${NEXT_HOP}`, 'fine +192.0.2.0/24'],
  ['Partial and unused flags on communities', `${BASE} ef 08 04 fbf60001`, 'fine +192.0.2.0/24'],
  ['an unknown attribute flagged well-known', `${BASE} 40 63 01 00`, 'reset 3/2'],
  ['an unknown attribute without flags', `${BASE} 00 63 00`, 'reset 3/2'],
  ['attribute 0 flagged well-known', `${BASE} 40 00 00`, 'reset 3/2'],
  ['a duplicate attribute', `${BASE} ${ORIGIN}`, 'discard +192.0.2.0/24'],
  ['a duplicate attribute whose second copy is invalid', `${BASE} 40 01 01 09`, 'discard +192.0.2.0/24'],
  ['a duplicate attribute whose first copy is invalid', `40 01 01 09 ${BASE}`, 'withdraw -192.0.2.0/24'],
  ['a duplicate unknown attribute', `${BASE} c0 63 00 c0 63 00`, 'discard +192.0.2.0/24'],
  ['a duplicate MP_REACH_NLRI', `${MP_REACH} ${BASE6} ${MP_REACH}`, 'reset 3/1', { nlri: '' }],
  ['a duplicate MP_UNREACH_NLRI', `${MP_UNREACH} ${MP_UNREACH}`, 'reset 3/1', { nlri: '' }],

  // Mandatory attributes (RFC 7606 §3 d).
  ['only an unknown transitive attribute', 'c0 63 01 00', 'withdraw -192.0.2.0/24'],
  ['no ORIGIN', `${AS_PATH} ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['no AS_PATH', `${ORIGIN} ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['no NEXT_HOP', BASE6, 'withdraw -192.0.2.0/24'],
  ['IPv4 NLRI and MP_REACH_NLRI but no NEXT_HOP', `${MP_REACH} ${BASE6}`, 'withdraw -192.0.2.0/24 -2001:db8:c::/48'],
  ['MP_REACH_NLRI without NEXT_HOP', `${MP_REACH} ${BASE6}`, 'fine +2001:db8:c::/48', { nlri: '' }],
  ['MP_REACH_NLRI without AS_PATH', `${MP_REACH} ${ORIGIN}`, 'withdraw -2001:db8:c::/48', { nlri: '' }],
  ['MP_UNREACH_NLRI and IPv4 NLRI but no mandatory attributes', MP_UNREACH, 'withdraw -192.0.2.0/24 -2001:db8:d::/48'],
  [
    'MP_UNREACH_NLRI, IPv4 NLRI and all mandatory attributes',
    `${MP_UNREACH} ${BASE}`,
    'fine -2001:db8:d::/48 +192.0.2.0/24',
  ],
  ['a missing mandatory attribute and no NLRI', ORIGIN, 'fine', { nlri: '' }],

  // Attribute values (RFC 7606 §7).
  ['ORIGIN 3', `40 01 01 03 ${AS_PATH} ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['ORIGIN of 0 bytes', `40 01 00 ${AS_PATH} ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['ORIGIN of 2 bytes', `40 01 02 0000 ${AS_PATH} ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['an invalid ORIGIN and no NLRI', `40 01 01 03 ${AS_PATH}`, 'reset 3/6', { nlri: '' }],
  ['an empty AS_PATH', `${ORIGIN} 40 02 00 ${NEXT_HOP}`, 'fine +192.0.2.0/24'],
  ['AS_PATH segment count 0', `${ORIGIN} 40 02 02 0200 ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['AS_PATH segment type 0', `${ORIGIN} 40 02 06 0001 0000fbf6 ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['AS_PATH segment type 5', `${ORIGIN} 40 02 06 0501 0000fbf6 ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['AS_PATH segment type 255', `${ORIGIN} 40 02 06 ff01 0000fbf6 ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['a truncated AS_PATH segment', `${ORIGIN} 40 02 06 0202 0000fbf6 ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  [
    'a stray byte after an AS_PATH segment',
    `${ORIGIN} 40 02 07 0201 0000fbf6 02 ${NEXT_HOP}`,
    'withdraw -192.0.2.0/24',
  ],
  ['2-octet AS numbers on a 4-octet session', `${ORIGIN} 40 02 04 0201 fbf6 ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['4-octet AS numbers on a 2-octet session', BASE, 'withdraw -192.0.2.0/24', { by: TWO_OCTET_AS_OPTIONS }],
  ['AS number 0 in AS_PATH', `${ORIGIN} 40 02 06 0201 00000000 ${NEXT_HOP}`, 'withdraw -192.0.2.0/24'],
  ['NEXT_HOP of 0 bytes', `${BASE6} 40 03 00`, 'withdraw -192.0.2.0/24'],
  ['NEXT_HOP of 3 bytes', `${BASE6} 40 03 03 0a0900`, 'withdraw -192.0.2.0/24'],
  ['NEXT_HOP of 5 bytes', `${BASE6} 40 03 05 0a09000200`, 'withdraw -192.0.2.0/24'],
  ['NEXT_HOP 0.0.0.0', `${BASE6} 40 03 04 00000000`, 'withdraw -192.0.2.0/24'],
  ['NEXT_HOP 127.0.0.1', `${BASE6} 40 03 04 7f000001`, 'withdraw -192.0.2.0/24'],
  ['NEXT_HOP 224.0.0.1', `${BASE6} 40 03 04 e0000001`, 'withdraw -192.0.2.0/24'],
  ['NEXT_HOP 255.255.255.255', `${BASE6} 40 03 04 ffffffff`, 'withdraw -192.0.2.0/24'],
  ['MED of 3 bytes', `${BASE} 80 04 03 000000`, 'withdraw -192.0.2.0/24'],
  ['MED of 0 bytes', `${BASE} 80 04 00`, 'withdraw -192.0.2.0/24'],
  ['LOCAL_PREF from an external peer', `${BASE} 40 05 04 00000064`, 'discard +192.0.2.0/24'],
  ['LOCAL_PREF of 1 byte from an external peer', `${BASE} 40 05 01 64`, 'discard +192.0.2.0/24'],
  ['LOCAL_PREF from an internal peer', `${BASE} 40 05 04 00000064`, 'fine +192.0.2.0/24', { by: IBGP_OPTIONS }],
  ['LOCAL_PREF of 1 byte from an internal peer', `${BASE} 40 05 01 64`, 'withdraw -192.0.2.0/24', { by: IBGP_OPTIONS }],
  ['ATOMIC_AGGREGATE of 1 byte', `${BASE} 40 06 01 00`, 'discard +192.0.2.0/24'],
  ['a 2-octet AGGREGATOR on a 4-octet session', `${BASE} c0 07 06 fbf60a090002`, 'discard +192.0.2.0/24'],
  ['AS number 0 in AGGREGATOR', `${BASE} c0 07 08 000000000a090002`, 'discard +192.0.2.0/24'],
  ['communities of 0 bytes', `${BASE} c0 08 00`, 'withdraw -192.0.2.0/24'],
  ['communities of 6 bytes', `${BASE} c0 08 06 000000000000`, 'withdraw -192.0.2.0/24'],
  ['ORIGINATOR_ID from an external peer', `${BASE} 80 09 04 0a090001`, 'discard +192.0.2.0/24'],
  ['ORIGINATOR_ID of 5 bytes', `${BASE} 80 09 05 0a09000100`, 'withdraw -192.0.2.0/24', { by: IBGP_OPTIONS }],
  ['CLUSTER_LIST from an external peer', `${BASE} 80 0a 04 0a090001`, 'discard +192.0.2.0/24'],
  ['CLUSTER_LIST of 0 bytes', `${BASE} 80 0a 00`, 'withdraw -192.0.2.0/24', { by: IBGP_OPTIONS }],
  ['CLUSTER_LIST of 5 bytes', `${BASE} 80 0a 05 0a09000100`, 'withdraw -192.0.2.0/24', { by: IBGP_OPTIONS }],
  ['extended communities of 7 bytes', `${BASE} c0 10 07 00000000000000`, 'withdraw -192.0.2.0/24'],
  ['IPv6 extended communities of 19 bytes', `${BASE} c0 19 13 ${'00'.repeat(19)}`, 'withdraw -192.0.2.0/24'],
  ['AS4_PATH from a 4-octet AS speaker', `${BASE} c0 11 06 0201 00000000`, 'discard +192.0.2.0/24'],
  ['AS4_AGGREGATOR from a 4-octet AS speaker', `${BASE} c0 12 08 0000fbf60a090002`, 'discard +192.0.2.0/24'],
  ['large communities of 0 bytes', `${BASE} c0 20 00`, 'withdraw -192.0.2.0/24'],
  ['large communities of 11 bytes', `${BASE} c0 20 0b ${'00'.repeat(11)}`, 'withdraw -192.0.2.0/24'],

  // Attributes that are not decoded, either truncated or with an overrunning TLV.
  ['attribute 23 of 1 byte', `${BASE} c0 17 01 00`, 'fine +192.0.2.0/24'],
  ['an overrunning TLV in attribute 23', `${BASE} c0 17 06 0008 ffff 01 02`, 'fine +192.0.2.0/24'],
  ['attribute 26 of 1 byte', `${BASE} 80 1a 01 00`, 'fine +192.0.2.0/24'],
  ['attribute 35 of 0 bytes', `${BASE} c0 23 00`, 'fine +192.0.2.0/24'],
  ['an overrunning TLV in attribute 40', `${BASE} c0 28 05 01 ffff 00 00`, 'fine +192.0.2.0/24'],
  ['nested attributes in attribute 128', `${BASE} c0 80 07 0000fbf6 40 01 01`, 'fine +192.0.2.0/24'],

  // MP_REACH_NLRI and MP_UNREACH_NLRI (RFC 7606 §7.11, §7.12).
  ['a next hop of 0 bytes', `80 0e 0c 0002 01 00 00 30 20010db8000c ${BASE6}`, 'reset 3/9', { nlri: '' }],
  ['a next hop of 1 byte', `80 0e 0d 0002 01 01 20 00 30 20010db8000c ${BASE6}`, 'reset 3/9', { nlri: '' }],
  [
    'a next hop of 4 bytes for IPv6',
    `80 0e 10 0002 01 04 0a090002 00 30 20010db8000c ${BASE6}`,
    'reset 3/9',
    { nlri: '' },
  ],
  [
    'a next hop of 15 bytes',
    `80 0e 1b 0002 01 0f ${HOP6.slice(2)} 00 30 20010db8000c ${BASE6}`,
    'reset 3/9',
    { nlri: '' },
  ],
  ['a next hop of 17 bytes', `80 0e 1d 0002 01 11 ${HOP6} 00 00 30 20010db8000c ${BASE6}`, 'reset 3/9', { nlri: '' }],
  [
    'a next hop of 33 bytes',
    `80 0e 2d 0002 01 21 ${HOP6} ${LINK6} 00 00 30 20010db8000c ${BASE6}`,
    'reset 3/9',
    { nlri: '' },
  ],
  ['a next hop that overruns MP_REACH_NLRI', `80 0e 05 0002 01 10 20 ${BASE6}`, 'reset 3/9', { nlri: '' }],
  ['no reserved byte after the next hop', `80 0e 14 0002 01 10 ${HOP6} ${BASE6}`, 'reset 3/9', { nlri: '' }],
  ['MP_REACH_NLRI of 4 bytes', `80 0e 04 0002 01 00 ${BASE6}`, 'reset 3/9', { nlri: '' }],
  ['MP_REACH_NLRI of 0 bytes', `80 0e 00 ${BASE6}`, 'reset 3/9', { nlri: '' }],
  ['MP_REACH_NLRI of 0 bytes, and IPv4 prefixes', `80 0e 00 ${BASE}`, 'reset 3/9'],
  ['MP_UNREACH_NLRI of 2 bytes', '80 0f 02 0002', 'reset 3/9', { nlri: '' }],
  ['an unknown address family', `80 0e 05 4242 42 00 00 ${BASE6}`, 'discard', { nlri: '' }],
  [
    'an unknown address family and an invalid ORIGIN',
    `80 0e 05 4242 42 00 00 40 01 01 03 ${AS_PATH}`,
    'withdraw',
    { nlri: '' },
  ],
  ['an unknown address family and IPv4 NLRI', `80 0e 05 4242 42 00 00 ${BASE}`, 'discard +192.0.2.0/24'],
  ['a SAFI that was not negotiated', MP_REACH.replace('01 10', '04 10') + BASE6, 'discard', { nlri: '' }],
  ['IPv6 that was not negotiated', `${MP_REACH} ${BASE6}`, 'discard', { nlri: '', by: ONLY_IPV4 }],
  ['withdrawn IPv6 that was not negotiated', MP_UNREACH, 'discard', { nlri: '', by: ONLY_IPV4 }],
  ['IPv4 that was not negotiated', BASE, 'discard', { by: ONLY_IPV6 }],
  ['withdrawn IPv4 that was not negotiated', '', 'discard', { nlri: '', gone: NET, by: ONLY_IPV6 }],
  [
    'a non-zero SNPA count',
    `80 0e 1c 0002 01 10 ${HOP6} 07 30 20010db8000c ${BASE6}`,
    'fine +2001:db8:c::/48',
    { nlri: '' },
  ],
  ['a prefix of 129 bits', `80 0e 26 0002 01 10 ${HOP6} 00 81 ${HOP6} ${BASE6}`, 'reset 3/9', { nlri: '' }],
  ['a withdrawn prefix of 129 bits', `80 0f 15 0002 01 81 ${HOP6} 00`, 'reset 3/9', { nlri: '' }],
  ['a truncated IPv6 prefix', `80 0e 1b 0002 01 10 ${HOP6} 00 30 20010db800 ${BASE6}`, 'reset 3/9', { nlri: '' }],
  ['MP_REACH_NLRI flagged transitive', `c${MP_REACH.slice(1)} ${BASE6}`, 'withdraw -2001:db8:c::/48', { nlri: '' }],
  ['only an MP_UNREACH_NLRI flagged transitive', `c${MP_UNREACH.slice(1)}`, 'withdraw -2001:db8:d::/48', { nlri: '' }],
  [
    'the next hop ::',
    `80 0e 1c 0002 01 10 ${'00'.repeat(16)} 00 30 20010db8000c ${BASE6}`,
    'withdraw -2001:db8:c::/48',
    { nlri: '' },
  ],
  [
    'the next hop ::1',
    `80 0e 1c 0002 01 10 ${'00'.repeat(15)}01 00 30 20010db8000c ${BASE6}`,
    'withdraw -2001:db8:c::/48',
    { nlri: '' },
  ],
  [
    'the next hop ff02::1',
    `80 0e 1c 0002 01 10 ff02${'00'.repeat(13)}01 00 30 20010db8000c ${BASE6}`,
    'withdraw -2001:db8:c::/48',
    { nlri: '' },
  ],
  [
    'only a link-local next hop',
    `80 0e 1c 0002 01 10 ${LINK6} 00 30 20010db8000c ${BASE6}`,
    'fine +2001:db8:c::/48',
    { nlri: '' },
  ],
  [
    'the next hop :: and a link-local next hop',
    `80 0e 2c 0002 01 20 ${'00'.repeat(16)} ${LINK6} 00 30 20010db8000c ${BASE6}`,
    'fine +2001:db8:c::/48',
    { nlri: '' },
  ],
  [
    'an IPv6 next hop for IPv4',
    `80 0e 19 0001 01 10 ${HOP6} 00 18 c00002 ${BASE6}`,
    'fine +192.0.2.0/24',
    { nlri: '' },
  ],
  [
    'an IPv6 next hop for IPv4 that was not negotiated',
    `80 0e 19 0001 01 10 ${HOP6} 00 18 c00002 ${BASE6}`,
    'reset 3/9',
    { nlri: '', by: NO_EXTENDED_NEXT_HOP },
  ],
  [
    'host bits set in an IPv6 prefix',
    `80 0e 1d 0002 01 10 ${HOP6} 00 31 20010db8000cff ${BASE6}`,
    'fine +2001:db8:c:8000::/49',
    { nlri: '' },
  ],
  ['MP_REACH_NLRI without prefixes', `80 0e 15 0002 01 10 ${HOP6} 00 ${BASE6}`, 'fine', { nlri: '' }],

  // IPv4 prefixes (RFC 7606 §5.3).
  ['a prefix of 33 bits', BASE, 'reset 3/10', { nlri: '21 c000020000' }],
  ['a prefix of 255 bits', BASE, 'reset 3/10', { nlri: 'ff c000020000' }],
  ['a withdrawn prefix of 33 bits', '', 'reset 3/10', { nlri: '', gone: '21 c000020000' }],
  ['a truncated IPv4 prefix', BASE, 'reset 3/10', { nlri: `${NET} 18 c000` }],
  ['a truncated withdrawn prefix', '', 'reset 3/10', { nlri: '', gone: `${NET} 18 c000` }],
  [
    'host bits set in IPv4 prefixes',
    BASE,
    'fine +192.0.0.0/17 +0.0.0.0/0 +128.0.0.0/1',
    { nlri: '11 c0007f 00 01 ff' },
  ],
  ['a duplicate prefix', BASE, 'fine +192.0.2.0/24 +192.0.2.0/24', { nlri: `${NET} ${NET}` }],
  ['a prefix that is both withdrawn and announced', BASE, 'fine -192.0.2.0/24 +192.0.2.0/24', { gone: NET }],
  ['overlapping prefixes', BASE, 'fine -192.0.0.0/16 +192.0.2.0/24', { gone: '10 c000' }],
  ['only withdrawals', '', 'fine -192.0.2.0/24', { nlri: '', gone: NET }],

  // End-of-RIB markers (RFC 4724 §2).
  ['End-of-RIB', '', 'fine end of ipv4', { nlri: '' }],
  ['End-of-RIB of IPv4 that was not negotiated', '', 'fine', { nlri: '', by: ONLY_IPV6 }],
  ['End-of-RIB of IPv6', '80 0f 03 0002 01', 'fine end of ipv6', { nlri: '' }],
  ['End-of-RIB of IPv6 that was not negotiated', '80 0f 03 0002 01', 'discard', { nlri: '', by: ONLY_IPV4 }],
  ['End-of-RIB of multicast', '80 0f 03 0001 02', 'discard', { nlri: '' }],
  ['End-of-RIB plus a zero byte, which withdraws the default route', '80 0f 04 0002 01 00', 'fine -::/0', { nlri: '' }],
  ['End-of-RIB plus another attribute', `80 0f 03 0002 01 ${ORIGIN}`, 'fine', { nlri: '' }],
  ['End-of-RIB plus announced prefixes', `80 0f 03 0002 01 ${BASE}`, 'fine +192.0.2.0/24'],
  ['End-of-RIB plus withdrawn prefixes', '80 0f 03 0002 01', 'fine -192.0.2.0/24', { nlri: '', gone: NET }],
  ['End-of-RIB flagged transitive', 'c0 0f 03 0002 01', 'withdraw', { nlri: '' }],
]
for (const [name, attributes, outcome, { nlri = NET, gone = '', by = FOUR_OCTET_AS_OPTIONS } = {}] of ROWS) {
  test(`decodeUpdate handles an UPDATE with ${name} (result: ${outcome})`, () => {
    assert.equal(summarizeResult(decodeBgpMessage(buildUpdateFromHex(attributes, nlri, gone), by)), outcome)
  })
}

/** UPDATE bodies with invalid field lengths. */
const BODIES: [string, string][] = [
  ['withdrawn routes that overrun the message', '0001 0000'],
  ['withdrawn routes of 65,535 bytes', 'ffff 0000'],
  ['withdrawn routes that leave one byte for the attributes length', '0001 18 00'],
  ['attributes that overrun the message', '0000 0001'],
  ['attributes of 65,535 bytes', '0000 ffff'],
]
for (const [name, body] of BODIES) {
  test(`decodeUpdate resets the session on ${name}`, () => {
    assert.equal(summarizeResult(decodeBgpMessage(frameBgpMessage(2, body), FOUR_OCTET_AS_OPTIONS)), 'reset 3/1')
  })
}

function decodeUpdateError(attributes: string): UpdateMessage['updateError'] {
  const result = decodeBgpMessage(buildUpdateFromHex(attributes, NET), FOUR_OCTET_AS_OPTIONS)
  assert(!('malformed' in result) && result.type === 'update')
  return result.updateError
}

test('decodeUpdate reports the first of the most severe errors', () => {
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
  assert.equal(toHex(result.malformed.data), '40630100')
})

test('decodeUpdate returns the same result for 100 identical malformed UPDATEs', () => {
  const bytes = buildUpdateFromHex(`40 01 01 03 ${AS_PATH}`)
  const first = decodeBgpMessage(bytes, FOUR_OCTET_AS_OPTIONS)
  for (let times = 0; times < 100; times++) assert.deepEqual(decodeBgpMessage(bytes, FOUR_OCTET_AS_OPTIONS), first)
})

/** Attributes expected after decoding, including after errors that only discard an attribute. */
const VALUES: [string, string, CodecOptions, PathAttributes][] = [
  ['an invalid ATOMIC_AGGREGATE is discarded', '40 06 01 00', FOUR_OCTET_AS_OPTIONS, {}],
  ['a second MED is discarded', '80 04 04 00000001 80 04 04 00000002', FOUR_OCTET_AS_OPTIONS, { med: 1 }],
  ['LOCAL_PREF from an external peer is discarded', '40 05 04 00000064', FOUR_OCTET_AS_OPTIONS, {}],
  ['LOCAL_PREF', '40 05 04 00000064', IBGP_OPTIONS, { localPref: 100 }],
  [
    'ORIGINATOR_ID and CLUSTER_LIST from an internal peer are kept',
    '80 09 04 0a090001 80 0a 08 0a09000200000001',
    IBGP_OPTIONS,
    { originatorId: 0x0a09_0001, clusterList: [0x0a09_0002, 1] },
  ],
  ['the maximum MED is kept', '80 04 04 ffffffff', FOUR_OCTET_AS_OPTIONS, { med: 0xffff_ffff }],
  [
    'communities are sorted and deduplicated',
    'c0 08 0c ffffff01 00010002 ffffff01',
    FOUR_OCTET_AS_OPTIONS,
    { communities: [0x0001_0002, 0xffff_ff01] },
  ],
  [
    'large communities are sorted and deduplicated',
    'c0 20 30 ffffffff0000000000000000 00000002 00000000 00000001 00000002 00000000 00000000 00000002 00000000 00000001',
    FOUR_OCTET_AS_OPTIONS,
    { largeCommunities: ['2:0:0', '2:0:1', '4294967295:0:0'] },
  ],
  [
    'only transitive unknown attributes are kept, sorted and with their flags',
    'e0 64 01 aa c0 63 00 80 62 01 bb c0 10 08 0002fbf600000001',
    FOUR_OCTET_AS_OPTIONS,
    {
      unknown: [
        { flags: 0xc0, code: 16, value: fromHex('0002fbf600000001') },
        { flags: 0xc0, code: 99, value: new Uint8Array(0) },
        { flags: 0xe0, code: 100, value: fromHex('aa') },
      ],
    },
  ],
]
for (const [name, more, codecOptions, expected] of VALUES) {
  test(`decodeUpdate attribute values: ${name}`, () => {
    const result = decodeBgpMessage(buildUpdateFromHex(`${BASE} ${more}`, NET), codecOptions)
    assert(!('malformed' in result) && result.type === 'update')
    const asPath = [{ type: 'sequence' as const, asns: [64502] }]
    assert.deepEqual(result.attributes, { origin: 'igp', asPath, ...expected })
    assert.deepEqual(result.reach[0]?.nextHops.map(formatIp), ['10.9.0.2'])
  })
}

test('decodeUpdate accepts an AS path of 2,048 numbers and treats one of 2,049 as withdrawn', () => {
  for (const [extra, outcome] of [
    [0, 'fine +192.0.2.0/24'],
    [1, 'withdraw -192.0.2.0/24'],
  ] as const) {
    const segments = [...Array.from({ length: 8 }, () => 255), 8 + extra]
      .map((count) => buildSegmentHex(count))
      .join('')
    const length = (segments.length / 2).toString(16).padStart(4, '0')
    const bytes = buildUpdateFromHex(`${ORIGIN} 50 02 ${length} ${segments} ${NEXT_HOP}`, NET)
    assert.equal(summarizeResult(decodeBgpMessage(bytes, EXTENDED)), outcome)
  }
})

function buildSegmentHex(count: number): string {
  return `02${count.toString(16).padStart(2, '0')}${'0000fbf6'.repeat(count)}`
}
