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

type Row = Readonly<{
  name: string
  attributes: string
  outcome: string
  overrides?: Partial<{ nlri: string; gone: string; by: CodecOptions }>
}>

/** Each UPDATE has the row's attributes and announces 192.0.2.0/24 unless the row overrides the NLRI. */
const ROWS: Row[] = [
  { name: 'valid attributes', attributes: BASE, outcome: 'fine +192.0.2.0/24' },
  {
    name: 'attributes in reverse order',
    attributes: `${NEXT_HOP} ${AS_PATH} ${ORIGIN}`,
    outcome: 'fine +192.0.2.0/24',
  },

  // Attribute lengths (RFC 7606 §4).
  {
    name: 'an attribute that overruns the field',
    attributes: `${BASE} 80 04 05 00000000`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  { name: 'an attribute truncated after its flags', attributes: `${BASE} 80`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'an attribute without a length', attributes: `${BASE} 80 04`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'a truncated extended length', attributes: `${BASE} 90 04 00`, outcome: 'withdraw -192.0.2.0/24' },
  {
    name: 'an extended length that consumes the value',
    attributes: `${BASE} 50 05 04 00000064`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'an extended length for a short value',
    attributes: `${BASE} 90 04 0004 00000007`,
    outcome: 'fine +192.0.2.0/24',
  },
  {
    name: 'an overrunning attribute and no NLRI',
    attributes: `${BASE} 80 04 05 00000000`,
    outcome: 'reset 3/1',
    overrides: { nlri: '' },
  },
  { name: 'no attributes', attributes: '', outcome: 'withdraw -192.0.2.0/24' },
  {
    name: 'no attributes and a withdrawn prefix',
    attributes: '',
    outcome: 'withdraw -198.51.100.0/24 -192.0.2.0/24',
    overrides: { gone: '18 c63364' },
  },

  // Attribute flags (RFC 7606 §3 c) and duplicates (§3 g).
  {
    name: 'ORIGIN without the Transitive flag',
    attributes: `00 01 01 00 ${AS_PATH} ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'AS_PATH flagged optional',
    attributes: `${ORIGIN} c0 02 06 0201 0000fbf6 ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  { name: 'MED flagged transitive', attributes: `${BASE} c0 04 04 00000007`, outcome: 'withdraw -192.0.2.0/24' },
  {
    name: 'communities flagged well-known',
    attributes: `${BASE} 40 08 04 fbf60001`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  { name: 'ATOMIC_AGGREGATE flagged optional', attributes: `${BASE} c0 06 00`, outcome: 'withdraw -192.0.2.0/24' },
  {
    name: 'AGGREGATOR flagged well-known',
    attributes: `${BASE} 40 07 08 0000fbf60a090002`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'Partial and unused flags on ORIGIN',
    attributes: `6f 01 01 00 ${AS_PATH} ${NEXT_HOP}`,
    outcome: 'fine +192.0.2.0/24',
  },
  {
    name: 'Partial and unused flags on communities',
    attributes: `${BASE} ef 08 04 fbf60001`,
    outcome: 'fine +192.0.2.0/24',
  },
  { name: 'an unknown attribute flagged well-known', attributes: `${BASE} 40 63 01 00`, outcome: 'reset 3/2' },
  { name: 'an unknown attribute without flags', attributes: `${BASE} 00 63 00`, outcome: 'reset 3/2' },
  { name: 'attribute 0 flagged well-known', attributes: `${BASE} 40 00 00`, outcome: 'reset 3/2' },
  { name: 'a duplicate attribute', attributes: `${BASE} ${ORIGIN}`, outcome: 'discard +192.0.2.0/24' },
  {
    name: 'a duplicate attribute whose second copy is invalid',
    attributes: `${BASE} 40 01 01 09`,
    outcome: 'discard +192.0.2.0/24',
  },
  {
    name: 'a duplicate attribute whose first copy is invalid',
    attributes: `40 01 01 09 ${BASE}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  { name: 'a duplicate unknown attribute', attributes: `${BASE} c0 63 00 c0 63 00`, outcome: 'discard +192.0.2.0/24' },
  {
    name: 'a duplicate MP_REACH_NLRI',
    attributes: `${MP_REACH} ${BASE6} ${MP_REACH}`,
    outcome: 'reset 3/1',
    overrides: { nlri: '' },
  },
  {
    name: 'a duplicate MP_UNREACH_NLRI',
    attributes: `${MP_UNREACH} ${MP_UNREACH}`,
    outcome: 'reset 3/1',
    overrides: { nlri: '' },
  },

  // Mandatory attributes (RFC 7606 §3 d).
  { name: 'only an unknown transitive attribute', attributes: 'c0 63 01 00', outcome: 'withdraw -192.0.2.0/24' },
  { name: 'no ORIGIN', attributes: `${AS_PATH} ${NEXT_HOP}`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'no AS_PATH', attributes: `${ORIGIN} ${NEXT_HOP}`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'no NEXT_HOP', attributes: BASE6, outcome: 'withdraw -192.0.2.0/24' },
  {
    name: 'IPv4 NLRI and MP_REACH_NLRI but no NEXT_HOP',
    attributes: `${MP_REACH} ${BASE6}`,
    outcome: 'withdraw -192.0.2.0/24 -2001:db8:c::/48',
  },
  {
    name: 'MP_REACH_NLRI without NEXT_HOP',
    attributes: `${MP_REACH} ${BASE6}`,
    outcome: 'fine +2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'MP_REACH_NLRI without AS_PATH',
    attributes: `${MP_REACH} ${ORIGIN}`,
    outcome: 'withdraw -2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'MP_UNREACH_NLRI and IPv4 NLRI but no mandatory attributes',
    attributes: MP_UNREACH,
    outcome: 'withdraw -192.0.2.0/24 -2001:db8:d::/48',
  },
  {
    name: 'MP_UNREACH_NLRI, IPv4 NLRI and all mandatory attributes',
    attributes: `${MP_UNREACH} ${BASE}`,
    outcome: 'fine -2001:db8:d::/48 +192.0.2.0/24',
  },
  { name: 'a missing mandatory attribute and no NLRI', attributes: ORIGIN, outcome: 'fine', overrides: { nlri: '' } },

  // Attribute values (RFC 7606 §7).
  { name: 'ORIGIN 3', attributes: `40 01 01 03 ${AS_PATH} ${NEXT_HOP}`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'ORIGIN of 0 bytes', attributes: `40 01 00 ${AS_PATH} ${NEXT_HOP}`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'ORIGIN of 2 bytes', attributes: `40 01 02 0000 ${AS_PATH} ${NEXT_HOP}`, outcome: 'withdraw -192.0.2.0/24' },
  {
    name: 'an invalid ORIGIN and no NLRI',
    attributes: `40 01 01 03 ${AS_PATH}`,
    outcome: 'reset 3/6',
    overrides: { nlri: '' },
  },
  { name: 'an empty AS_PATH', attributes: `${ORIGIN} 40 02 00 ${NEXT_HOP}`, outcome: 'fine +192.0.2.0/24' },
  {
    name: 'AS_PATH segment count 0',
    attributes: `${ORIGIN} 40 02 02 0200 ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'AS_PATH segment type 0',
    attributes: `${ORIGIN} 40 02 06 0001 0000fbf6 ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'AS_PATH segment type 5',
    attributes: `${ORIGIN} 40 02 06 0501 0000fbf6 ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'AS_PATH segment type 255',
    attributes: `${ORIGIN} 40 02 06 ff01 0000fbf6 ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'a truncated AS_PATH segment',
    attributes: `${ORIGIN} 40 02 06 0202 0000fbf6 ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'a stray byte after an AS_PATH segment',
    attributes: `${ORIGIN} 40 02 07 0201 0000fbf6 02 ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: '2-octet AS numbers on a 4-octet session',
    attributes: `${ORIGIN} 40 02 04 0201 fbf6 ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: '4-octet AS numbers on a 2-octet session',
    attributes: BASE,
    outcome: 'withdraw -192.0.2.0/24',
    overrides: { by: TWO_OCTET_AS_OPTIONS },
  },
  {
    name: 'AS number 0 in AS_PATH',
    attributes: `${ORIGIN} 40 02 06 0201 00000000 ${NEXT_HOP}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  { name: 'NEXT_HOP of 0 bytes', attributes: `${BASE6} 40 03 00`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'NEXT_HOP of 3 bytes', attributes: `${BASE6} 40 03 03 0a0900`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'NEXT_HOP of 5 bytes', attributes: `${BASE6} 40 03 05 0a09000200`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'NEXT_HOP 0.0.0.0', attributes: `${BASE6} 40 03 04 00000000`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'NEXT_HOP 127.0.0.1', attributes: `${BASE6} 40 03 04 7f000001`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'NEXT_HOP 224.0.0.1', attributes: `${BASE6} 40 03 04 e0000001`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'NEXT_HOP 255.255.255.255', attributes: `${BASE6} 40 03 04 ffffffff`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'MED of 3 bytes', attributes: `${BASE} 80 04 03 000000`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'MED of 0 bytes', attributes: `${BASE} 80 04 00`, outcome: 'withdraw -192.0.2.0/24' },
  {
    name: 'LOCAL_PREF from an external peer',
    attributes: `${BASE} 40 05 04 00000064`,
    outcome: 'discard +192.0.2.0/24',
  },
  {
    name: 'LOCAL_PREF of 1 byte from an external peer',
    attributes: `${BASE} 40 05 01 64`,
    outcome: 'discard +192.0.2.0/24',
  },
  {
    name: 'LOCAL_PREF from an internal peer',
    attributes: `${BASE} 40 05 04 00000064`,
    outcome: 'fine +192.0.2.0/24',
    overrides: { by: IBGP_OPTIONS },
  },
  {
    name: 'LOCAL_PREF of 1 byte from an internal peer',
    attributes: `${BASE} 40 05 01 64`,
    outcome: 'withdraw -192.0.2.0/24',
    overrides: { by: IBGP_OPTIONS },
  },
  { name: 'ATOMIC_AGGREGATE of 1 byte', attributes: `${BASE} 40 06 01 00`, outcome: 'discard +192.0.2.0/24' },
  {
    name: 'a 2-octet AGGREGATOR on a 4-octet session',
    attributes: `${BASE} c0 07 06 fbf60a090002`,
    outcome: 'discard +192.0.2.0/24',
  },
  {
    name: 'AS number 0 in AGGREGATOR',
    attributes: `${BASE} c0 07 08 000000000a090002`,
    outcome: 'discard +192.0.2.0/24',
  },
  { name: 'communities of 0 bytes', attributes: `${BASE} c0 08 00`, outcome: 'withdraw -192.0.2.0/24' },
  { name: 'communities of 6 bytes', attributes: `${BASE} c0 08 06 000000000000`, outcome: 'withdraw -192.0.2.0/24' },
  {
    name: 'ORIGINATOR_ID from an external peer',
    attributes: `${BASE} 80 09 04 0a090001`,
    outcome: 'discard +192.0.2.0/24',
  },
  {
    name: 'ORIGINATOR_ID of 5 bytes',
    attributes: `${BASE} 80 09 05 0a09000100`,
    outcome: 'withdraw -192.0.2.0/24',
    overrides: { by: IBGP_OPTIONS },
  },
  {
    name: 'CLUSTER_LIST from an external peer',
    attributes: `${BASE} 80 0a 04 0a090001`,
    outcome: 'discard +192.0.2.0/24',
  },
  {
    name: 'CLUSTER_LIST of 0 bytes',
    attributes: `${BASE} 80 0a 00`,
    outcome: 'withdraw -192.0.2.0/24',
    overrides: { by: IBGP_OPTIONS },
  },
  {
    name: 'CLUSTER_LIST of 5 bytes',
    attributes: `${BASE} 80 0a 05 0a09000100`,
    outcome: 'withdraw -192.0.2.0/24',
    overrides: { by: IBGP_OPTIONS },
  },
  {
    name: 'extended communities of 7 bytes',
    attributes: `${BASE} c0 10 07 00000000000000`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'IPv6 extended communities of 19 bytes',
    attributes: `${BASE} c0 19 13 ${'00'.repeat(19)}`,
    outcome: 'withdraw -192.0.2.0/24',
  },
  {
    name: 'AS4_PATH from a 4-octet AS speaker',
    attributes: `${BASE} c0 11 06 0201 00000000`,
    outcome: 'discard +192.0.2.0/24',
  },
  {
    name: 'AS4_AGGREGATOR from a 4-octet AS speaker',
    attributes: `${BASE} c0 12 08 0000fbf60a090002`,
    outcome: 'discard +192.0.2.0/24',
  },
  { name: 'large communities of 0 bytes', attributes: `${BASE} c0 20 00`, outcome: 'withdraw -192.0.2.0/24' },
  {
    name: 'large communities of 11 bytes',
    attributes: `${BASE} c0 20 0b ${'00'.repeat(11)}`,
    outcome: 'withdraw -192.0.2.0/24',
  },

  // Attributes that are not decoded, either truncated or with an overrunning TLV.
  { name: 'attribute 23 of 1 byte', attributes: `${BASE} c0 17 01 00`, outcome: 'fine +192.0.2.0/24' },
  {
    name: 'an overrunning TLV in attribute 23',
    attributes: `${BASE} c0 17 06 0008 ffff 01 02`,
    outcome: 'fine +192.0.2.0/24',
  },
  { name: 'attribute 26 of 1 byte', attributes: `${BASE} 80 1a 01 00`, outcome: 'fine +192.0.2.0/24' },
  { name: 'attribute 35 of 0 bytes', attributes: `${BASE} c0 23 00`, outcome: 'fine +192.0.2.0/24' },
  {
    name: 'an overrunning TLV in attribute 40',
    attributes: `${BASE} c0 28 05 01 ffff 00 00`,
    outcome: 'fine +192.0.2.0/24',
  },
  {
    name: 'nested attributes in attribute 128',
    attributes: `${BASE} c0 80 07 0000fbf6 40 01 01`,
    outcome: 'fine +192.0.2.0/24',
  },

  // MP_REACH_NLRI and MP_UNREACH_NLRI (RFC 7606 §7.11, §7.12).
  {
    name: 'a next hop of 0 bytes',
    attributes: `80 0e 0c 0002 01 00 00 30 20010db8000c ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'a next hop of 1 byte',
    attributes: `80 0e 0d 0002 01 01 20 00 30 20010db8000c ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'a next hop of 4 bytes for IPv6',
    attributes: `80 0e 10 0002 01 04 0a090002 00 30 20010db8000c ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'a next hop of 15 bytes',
    attributes: `80 0e 1b 0002 01 0f ${HOP6.slice(2)} 00 30 20010db8000c ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'a next hop of 17 bytes',
    attributes: `80 0e 1d 0002 01 11 ${HOP6} 00 00 30 20010db8000c ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'a next hop of 33 bytes',
    attributes: `80 0e 2d 0002 01 21 ${HOP6} ${LINK6} 00 00 30 20010db8000c ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'a next hop that overruns MP_REACH_NLRI',
    attributes: `80 0e 05 0002 01 10 20 ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'no reserved byte after the next hop',
    attributes: `80 0e 14 0002 01 10 ${HOP6} ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'MP_REACH_NLRI of 4 bytes',
    attributes: `80 0e 04 0002 01 00 ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  { name: 'MP_REACH_NLRI of 0 bytes', attributes: `80 0e 00 ${BASE6}`, outcome: 'reset 3/9', overrides: { nlri: '' } },
  { name: 'MP_REACH_NLRI of 0 bytes, and IPv4 prefixes', attributes: `80 0e 00 ${BASE}`, outcome: 'reset 3/9' },
  { name: 'MP_UNREACH_NLRI of 2 bytes', attributes: '80 0f 02 0002', outcome: 'reset 3/9', overrides: { nlri: '' } },
  {
    name: 'an unknown address family',
    attributes: `80 0e 05 4242 42 00 00 ${BASE6}`,
    outcome: 'discard',
    overrides: { nlri: '' },
  },
  {
    name: 'an unknown address family and an invalid ORIGIN',
    attributes: `80 0e 05 4242 42 00 00 40 01 01 03 ${AS_PATH}`,
    outcome: 'withdraw',
    overrides: { nlri: '' },
  },
  {
    name: 'an unknown address family and IPv4 NLRI',
    attributes: `80 0e 05 4242 42 00 00 ${BASE}`,
    outcome: 'discard +192.0.2.0/24',
  },
  {
    name: 'a SAFI that was not negotiated',
    attributes: MP_REACH.replace('01 10', '04 10') + BASE6,
    outcome: 'discard',
    overrides: { nlri: '' },
  },
  {
    name: 'IPv6 that was not negotiated',
    attributes: `${MP_REACH} ${BASE6}`,
    outcome: 'discard',
    overrides: { nlri: '', by: ONLY_IPV4 },
  },
  {
    name: 'withdrawn IPv6 that was not negotiated',
    attributes: MP_UNREACH,
    outcome: 'discard',
    overrides: { nlri: '', by: ONLY_IPV4 },
  },
  { name: 'IPv4 that was not negotiated', attributes: BASE, outcome: 'discard', overrides: { by: ONLY_IPV6 } },
  {
    name: 'withdrawn IPv4 that was not negotiated',
    attributes: '',
    outcome: 'discard',
    overrides: { nlri: '', gone: NET, by: ONLY_IPV6 },
  },
  {
    name: 'a non-zero SNPA count',
    attributes: `80 0e 1c 0002 01 10 ${HOP6} 07 30 20010db8000c ${BASE6}`,
    outcome: 'fine +2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'a prefix of 129 bits',
    attributes: `80 0e 26 0002 01 10 ${HOP6} 00 81 ${HOP6} ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'a withdrawn prefix of 129 bits',
    attributes: `80 0f 15 0002 01 81 ${HOP6} 00`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'a truncated IPv6 prefix',
    attributes: `80 0e 1b 0002 01 10 ${HOP6} 00 30 20010db800 ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '' },
  },
  {
    name: 'MP_REACH_NLRI flagged transitive',
    attributes: `c${MP_REACH.slice(1)} ${BASE6}`,
    outcome: 'withdraw -2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'only an MP_UNREACH_NLRI flagged transitive',
    attributes: `c${MP_UNREACH.slice(1)}`,
    outcome: 'withdraw -2001:db8:d::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'the next hop ::',
    attributes: `80 0e 1c 0002 01 10 ${'00'.repeat(16)} 00 30 20010db8000c ${BASE6}`,
    outcome: 'withdraw -2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'the next hop ::1',
    attributes: `80 0e 1c 0002 01 10 ${'00'.repeat(15)}01 00 30 20010db8000c ${BASE6}`,
    outcome: 'withdraw -2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'the next hop ff02::1',
    attributes: `80 0e 1c 0002 01 10 ff02${'00'.repeat(13)}01 00 30 20010db8000c ${BASE6}`,
    outcome: 'withdraw -2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'only a link-local next hop',
    attributes: `80 0e 1c 0002 01 10 ${LINK6} 00 30 20010db8000c ${BASE6}`,
    outcome: 'fine +2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'the next hop :: and a link-local next hop',
    attributes: `80 0e 2c 0002 01 20 ${'00'.repeat(16)} ${LINK6} 00 30 20010db8000c ${BASE6}`,
    outcome: 'fine +2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'an IPv6 next hop for IPv4',
    attributes: `80 0e 19 0001 01 10 ${HOP6} 00 18 c00002 ${BASE6}`,
    outcome: 'fine +192.0.2.0/24',
    overrides: { nlri: '' },
  },
  {
    name: 'an IPv6 next hop for IPv4 that was not negotiated',
    attributes: `80 0e 19 0001 01 10 ${HOP6} 00 18 c00002 ${BASE6}`,
    outcome: 'reset 3/9',
    overrides: { nlri: '', by: NO_EXTENDED_NEXT_HOP },
  },
  {
    name: 'host bits set in an IPv6 prefix',
    attributes: `80 0e 1d 0002 01 10 ${HOP6} 00 31 20010db8000cff ${BASE6}`,
    outcome: 'fine +2001:db8:c:8000::/49',
    overrides: { nlri: '' },
  },
  {
    name: 'MP_REACH_NLRI without prefixes',
    attributes: `80 0e 15 0002 01 10 ${HOP6} 00 ${BASE6}`,
    outcome: 'fine',
    overrides: { nlri: '' },
  },

  // IPv4 prefixes (RFC 7606 §5.3).
  { name: 'a prefix of 33 bits', attributes: BASE, outcome: 'reset 3/10', overrides: { nlri: '21 c000020000' } },
  { name: 'a prefix of 255 bits', attributes: BASE, outcome: 'reset 3/10', overrides: { nlri: 'ff c000020000' } },
  {
    name: 'a withdrawn prefix of 33 bits',
    attributes: '',
    outcome: 'reset 3/10',
    overrides: { nlri: '', gone: '21 c000020000' },
  },
  { name: 'a truncated IPv4 prefix', attributes: BASE, outcome: 'reset 3/10', overrides: { nlri: `${NET} 18 c000` } },
  {
    name: 'a truncated withdrawn prefix',
    attributes: '',
    outcome: 'reset 3/10',
    overrides: { nlri: '', gone: `${NET} 18 c000` },
  },
  {
    name: 'host bits set in IPv4 prefixes',
    attributes: BASE,
    outcome: 'fine +192.0.0.0/17 +0.0.0.0/0 +128.0.0.0/1',
    overrides: { nlri: '11 c0007f 00 01 ff' },
  },
  {
    name: 'a duplicate prefix',
    attributes: BASE,
    outcome: 'fine +192.0.2.0/24 +192.0.2.0/24',
    overrides: { nlri: `${NET} ${NET}` },
  },
  {
    name: 'a prefix that is both withdrawn and announced',
    attributes: BASE,
    outcome: 'fine -192.0.2.0/24 +192.0.2.0/24',
    overrides: { gone: NET },
  },
  {
    name: 'overlapping prefixes',
    attributes: BASE,
    outcome: 'fine -192.0.0.0/16 +192.0.2.0/24',
    overrides: { gone: '10 c000' },
  },
  { name: 'only withdrawals', attributes: '', outcome: 'fine -192.0.2.0/24', overrides: { nlri: '', gone: NET } },

  // End-of-RIB markers (RFC 4724 §2).
  { name: 'End-of-RIB', attributes: '', outcome: 'fine end of ipv4', overrides: { nlri: '' } },
  {
    name: 'End-of-RIB of IPv4 that was not negotiated',
    attributes: '',
    outcome: 'fine',
    overrides: { nlri: '', by: ONLY_IPV6 },
  },
  { name: 'End-of-RIB of IPv6', attributes: '80 0f 03 0002 01', outcome: 'fine end of ipv6', overrides: { nlri: '' } },
  {
    name: 'End-of-RIB of IPv6 that was not negotiated',
    attributes: '80 0f 03 0002 01',
    outcome: 'discard',
    overrides: { nlri: '', by: ONLY_IPV4 },
  },
  { name: 'End-of-RIB of multicast', attributes: '80 0f 03 0001 02', outcome: 'discard', overrides: { nlri: '' } },
  {
    name: 'End-of-RIB plus a zero byte, which withdraws the default route',
    attributes: '80 0f 04 0002 01 00',
    outcome: 'fine -::/0',
    overrides: { nlri: '' },
  },
  {
    name: 'End-of-RIB plus another attribute',
    attributes: `80 0f 03 0002 01 ${ORIGIN}`,
    outcome: 'fine',
    overrides: { nlri: '' },
  },
  { name: 'End-of-RIB plus announced prefixes', attributes: `80 0f 03 0002 01 ${BASE}`, outcome: 'fine +192.0.2.0/24' },
  {
    name: 'End-of-RIB plus withdrawn prefixes',
    attributes: '80 0f 03 0002 01',
    outcome: 'fine -192.0.2.0/24',
    overrides: { nlri: '', gone: NET },
  },
  {
    name: 'End-of-RIB flagged transitive',
    attributes: 'c0 0f 03 0002 01',
    outcome: 'withdraw',
    overrides: { nlri: '' },
  },
]
for (const {
  name,
  attributes,
  outcome,
  overrides: { nlri = NET, gone = '', by = FOUR_OCTET_AS_OPTIONS } = {},
} of ROWS) {
  test(`decodeUpdate handles an UPDATE with ${name} (result: ${outcome})`, () => {
    assert.equal(summarizeResult(decodeBgpMessage(buildUpdateFromHex(attributes, nlri, gone), by)), outcome)
  })
}

/** UPDATE bodies with invalid field lengths. */
const BODIES: Readonly<{ name: string; body: string }>[] = [
  { name: 'withdrawn routes that overrun the message', body: '0001 0000' },
  { name: 'withdrawn routes of 65,535 bytes', body: 'ffff 0000' },
  { name: 'withdrawn routes that leave one byte for the attributes length', body: '0001 18 00' },
  { name: 'attributes that overrun the message', body: '0000 0001' },
  { name: 'attributes of 65,535 bytes', body: '0000 ffff' },
]
for (const { name, body } of BODIES) {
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
        { flags: 0xc0, code: 16, value: fromHex('0002fbf600000001') },
        { flags: 0xc0, code: 99, value: new Uint8Array(0) },
        { flags: 0xe0, code: 100, value: fromHex('aa') },
      ],
    },
  },
]
for (const { name, extraAttributes, codecOptions, expected } of VALUES) {
  test(`decodeUpdate attribute values: ${name}`, () => {
    const result = decodeBgpMessage(buildUpdateFromHex(`${BASE} ${extraAttributes}`, NET), codecOptions)
    assert(!('malformed' in result) && result.type === 'update')
    const asPath = [{ type: 'sequence' as const, asns: [64502] }]
    assert.deepEqual(result.attributes, { origin: 'igp', asPath, ...expected })
    assert.deepEqual(result.reach[0]?.nextHops.map(formatIp), ['10.9.0.2'])
  })
}

test('decodeUpdate accepts an AS path of 2,048 numbers and treats one of 2,049 as withdrawn', () => {
  for (const { extraBytes, outcome } of [
    { extraBytes: 0, outcome: 'fine +192.0.2.0/24' },
    { extraBytes: 1, outcome: 'withdraw -192.0.2.0/24' },
  ] as const) {
    const segments = [...Array.from({ length: 8 }, () => 255), 8 + extraBytes]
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
