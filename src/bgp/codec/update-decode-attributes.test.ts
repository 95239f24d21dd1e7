// SPDX-License-Identifier: Apache-2.0
/** Tests RFC 7606 error handling for the lengths, flags, presence and values of path attributes. */

import { IBGP_OPTIONS, TWO_OCTET_AS_OPTIONS } from '../../../test/framework/builders/bgp/bgp-vectors.ts'
import {
  AS_PATH,
  BASE,
  BASE6,
  MP_REACH,
  MP_UNREACH,
  NEXT_HOP,
  ORIGIN,
  runUpdateCases,
} from '../../../test/framework/builders/bgp/update-decode-fixture.ts'

runUpdateCases([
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
    overrides: { withdrawn: '18 c63364' },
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
    name: 'MP_REACH_NLRI and an unused NEXT_HOP of 0.0.0.0 (RFC 4760 §3)',
    attributes: `${MP_REACH} ${BASE6} 40 03 04 00000000`,
    outcome: 'fine +2001:db8:c::/48',
    overrides: { nlri: '' },
  },
  {
    name: 'MP_UNREACH_NLRI and an unused NEXT_HOP of 0.0.0.0',
    attributes: `${MP_UNREACH} ${BASE6} 40 03 04 00000000`,
    outcome: 'fine -2001:db8:d::/48',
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
    overrides: { codecOptions: TWO_OCTET_AS_OPTIONS },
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
    overrides: { codecOptions: IBGP_OPTIONS },
  },
  {
    name: 'LOCAL_PREF of 1 byte from an internal peer',
    attributes: `${BASE} 40 05 01 64`,
    outcome: 'withdraw -192.0.2.0/24',
    overrides: { codecOptions: IBGP_OPTIONS },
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
    overrides: { codecOptions: IBGP_OPTIONS },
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
    overrides: { codecOptions: IBGP_OPTIONS },
  },
  {
    name: 'CLUSTER_LIST of 5 bytes',
    attributes: `${BASE} 80 0a 05 0a09000100`,
    outcome: 'withdraw -192.0.2.0/24',
    overrides: { codecOptions: IBGP_OPTIONS },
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
])
