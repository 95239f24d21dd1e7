// SPDX-License-Identifier: Apache-2.0
/** Table of malformed BGP messages and the speaker's expected reaction to each (RFC 4271 §6, RFC 7606). */

/** Either the session stays up, or it ends with a NOTIFICATION of this error code and subcode. */
export type ExpectedSessionResult = 'kept' | readonly [number, number]
/**
 * One case: its title, what the peer sends, and the expected result. `bytes` are sent once the session is up, and
 * `open` replaces the valid OPEN. With `isGraceful`, graceful restart (RFC 4724) is negotiated.
 */
export type MalformedMessageCase = Readonly<{
  name: string
  sent: Readonly<{ open: string } | { bytes: string; isDripping?: true; isGraceful?: true }>
  expected: ExpectedSessionResult
}>

const MARKER = 'ff'.repeat(16)
export const [NODE_ASN, ROUTER_ASN] = [64_500, 64_501]

const formatHex = (value: number, bytes: number): string => value.toString(16).padStart(2 * bytes, '0')
const prefixLength = (body: string, bytes: number): string => formatHex(body.length / 2, bytes) + body
const buildMessage = (type: number, body: string): string =>
  `${MARKER}${formatHex(19 + body.length / 2, 2)}${formatHex(type, 1)}${body}`

/** Returns an OPEN in hex with the given optional parameters. Its fixed fields are valid unless overridden. */
function buildOpen(parameters: string, { version = 4, asn = ROUTER_ASN, hold = 90, id = '0a000001' } = {}): string {
  return buildMessage(
    1,
    formatHex(version, 1) + formatHex(asn, 2) + formatHex(hold, 2) + id + prefixLength(parameters, 1),
  )
}

const buildCapabilities = (...all: readonly string[]): string => `02${prefixLength(all.join(''), 1)}`
const MULTIPROTOCOL = '010400010001'
const REFRESH = '0200'
const RESTART = '40020078'
export const VALID_OPEN_HEX = buildOpen(buildCapabilities(MULTIPROTOCOL, REFRESH, RESTART))
/** OPEN in hex that advertises graceful restart for IPv4 with forwarding state preserved. */
export const GRACEFUL_RESTART_OPEN_HEX = buildOpen(buildCapabilities(MULTIPROTOCOL, REFRESH, '4006007800010180'))

function buildUpdate(attributes: string, nlri = '', withdrawn = ''): string {
  return buildMessage(2, prefixLength(withdrawn, 2) + prefixLength(attributes, 2) + nlri)
}
const buildAttribute = (flags: string, type: number, value: string): string =>
  `${flags}${formatHex(type, 1)}${prefixLength(value, 1)}`

const ORIGIN = buildAttribute('40', 1, '00')
/** ASNs have two octets, because the 4-octet AS capability is not negotiated. */
const AS_PATH = buildAttribute('40', 2, `0201${formatHex(ROUTER_ASN, 2)}`)
const NEXT_HOP = buildAttribute('40', 3, 'c0a8010c')
const VALID_ATTRIBUTES = ORIGIN + AS_PATH + NEXT_HOP
/** 203.0.113.0/24. */
const NLRI = '18cb0071'
const buildMpReach = (nextHop: string, nlri: string, family = '000101'): string =>
  buildAttribute('80', 14, `${family}${prefixLength(nextHop, 1)}00${nlri}`)

const buildMpUnreach = (nlri: string, family = '000101'): string => buildAttribute('80', 15, family + nlri)

/** The node's address in hex: 192.168.1.11, the first host address of the fixture. */
export const NODE_ADDRESS_HEX = 'c0a8010b'
const STAYS_UP = 'kept'

const OPENS: readonly MalformedMessageCase[] = [
  {
    name: 'an OPEN with a capability longer than its parameter is rejected',
    sent: { open: buildOpen('0206410affff0000') },
    expected: [2, 0],
  },
  {
    name: 'an OPEN with an empty 4-octet AS capability is rejected',
    sent: { open: buildOpen(buildCapabilities(MULTIPROTOCOL, '4100')) },
    expected: [2, 0],
  },
  {
    name: 'an OPEN with a one-byte 4-octet AS capability is rejected',
    sent: { open: buildOpen(buildCapabilities(MULTIPROTOCOL, '410101')) },
    expected: [2, 0],
  },
  {
    name: 'an OPEN with parameters longer than the message is rejected',
    sent: { open: buildMessage(1, `04${formatHex(ROUTER_ASN, 2)}005a0a000001320200`) },
    expected: [2, 0],
  },
  {
    name: 'an OPEN with a truncated RFC 9072 extended length is rejected',
    sent: { open: buildMessage(1, `04${formatHex(ROUTER_ASN, 2)}005a0a000001ffff00`) },
    expected: [2, 0],
  },
  {
    name: 'an OPEN with a trailing byte is rejected',
    sent: { open: buildMessage(1, `04${formatHex(ROUTER_ASN, 2)}005a0a0000010000`) },
    expected: [2, 0],
  },
  {
    name: 'an OPEN with an unknown optional parameter is rejected',
    sent: { open: buildOpen('0900') },
    expected: [2, 4],
  },
  { name: 'an OPEN with BGP version 3 is rejected', sent: { open: buildOpen('', { version: 3 }) }, expected: [2, 1] },
  {
    name: 'an OPEN with an unexpected AS is rejected',
    sent: { open: buildOpen('', { asn: 64_777 }) },
    expected: [2, 2],
  },
  {
    name: 'an OPEN with router ID 0.0.0.0 is rejected',
    sent: { open: buildOpen('', { id: '00000000' }) },
    expected: [2, 3],
  },
  { name: 'an OPEN with a hold time of 1 s is rejected', sent: { open: buildOpen('', { hold: 1 }) }, expected: [2, 6] },
  { name: 'a truncated OPEN is rejected', sent: { open: buildMessage(1, '04') }, expected: [1, 2] },
  { name: 'an UPDATE in place of the OPEN is rejected', sent: { open: buildUpdate('') }, expected: [5, 1] },
  {
    name: 'an OPEN with unknown capabilities and empty host names is accepted',
    sent: { open: buildOpen(buildCapabilities(MULTIPROTOCOL, REFRESH, RESTART, 'f000', '49020000', '4b00', '4b0100')) },
    expected: STAYS_UP,
  },
]

const FRAMES: readonly MalformedMessageCase[] = [
  {
    name: 'a BGP marker that is not all ones resets the session',
    sent: { bytes: `fe${MARKER.slice(2)}001304` },
    expected: [1, 1],
  },
  { name: 'a BGP message length of 0 resets the session', sent: { bytes: `${MARKER}000004` }, expected: [1, 2] },
  { name: 'a BGP message length of 18 resets the session', sent: { bytes: `${MARKER}001204` }, expected: [1, 2] },
  {
    name: 'an UPDATE of 4,097 bytes keeps the session up, because the speaker offers extended messages',
    sent: { bytes: `${MARKER}100102${'00'.repeat(4078)}` },
    expected: STAYS_UP,
  },
  { name: 'an OPEN of 65,535 bytes resets the session', sent: { bytes: `${MARKER}ffff01` }, expected: [1, 2] },
  { name: 'an unknown BGP message type resets the session', sent: { bytes: buildMessage(9, '') }, expected: [1, 3] },
  { name: 'a KEEPALIVE with a body resets the session', sent: { bytes: buildMessage(4, '00') }, expected: [1, 2] },
  { name: 'a second OPEN resets the session', sent: { bytes: VALID_OPEN_HEX }, expected: [5, 3] },
  {
    name: 'a ROUTE-REFRESH of the wrong length resets the session',
    sent: { bytes: buildMessage(5, '000100') },
    expected: [1, 2],
  },
  {
    name: 'a ROUTE-REFRESH for a family that was not negotiated is tolerated',
    sent: { bytes: buildMessage(5, '00190041') },
    expected: STAYS_UP,
  },
  {
    name: 'an UPDATE that arrives one byte at a time is accepted',
    sent: { bytes: buildUpdate(VALID_ATTRIBUTES, NLRI), isDripping: true },
    expected: STAYS_UP,
  },
  {
    name: '1,000 UPDATEs in one write are accepted',
    sent: { bytes: buildUpdate(VALID_ATTRIBUTES, NLRI).repeat(1000) },
    expected: STAYS_UP,
  },
]

const UPDATES: readonly MalformedMessageCase[] = [
  {
    name: 'withdrawn routes longer than the UPDATE reset the session',
    sent: { bytes: buildMessage(2, '00ff0000') },
    expected: [3, 1],
  },
  {
    name: 'attributes longer than the UPDATE reset the session',
    sent: { bytes: buildMessage(2, '000000ff') },
    expected: [3, 1],
  },
  {
    name: 'a last attribute that overruns the attribute list keeps the session up',
    sent: { bytes: buildUpdate(`${VALID_ATTRIBUTES}8004ff00`, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an attribute with a truncated extended length keeps the session up',
    sent: { bytes: buildUpdate(`${VALID_ATTRIBUTES}900400`, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'no attributes in an UPDATE with prefixes: the session stays up',
    sent: { bytes: buildUpdate('', NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an UPDATE with only unknown attributes keeps the session up',
    sent: { bytes: buildUpdate(buildAttribute('c0', 200, 'abcd'), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'no ORIGIN in an UPDATE with prefixes: the session stays up',
    sent: { bytes: buildUpdate(AS_PATH + NEXT_HOP, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'a duplicate attribute keeps the session up',
    sent: { bytes: buildUpdate(VALID_ATTRIBUTES + ORIGIN, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an unrecognized well-known attribute resets the session',
    sent: { bytes: buildUpdate(VALID_ATTRIBUTES + buildAttribute('40', 99, '00'), NLRI) },
    expected: [3, 2],
  },
  {
    name: 'an ORIGIN value of 3 keeps the session up',
    sent: { bytes: buildUpdate(buildAttribute('40', 1, '03') + AS_PATH + NEXT_HOP, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an ORIGIN flagged as optional keeps the session up',
    sent: { bytes: buildUpdate(buildAttribute('c0', 1, '00') + AS_PATH + NEXT_HOP, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an AS_PATH with an empty segment keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + buildAttribute('40', 2, '0200') + NEXT_HOP, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an AS_PATH segment of type 0 keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + buildAttribute('40', 2, '0001fbf5') + NEXT_HOP, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an AS_PATH segment of type 255 keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + buildAttribute('40', 2, 'ff01fbf5') + NEXT_HOP, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an AS_PATH with unnegotiated 4-octet ASNs keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + buildAttribute('40', 2, '02010000fbf5') + NEXT_HOP, NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an AS4_PATH longer than the AS_PATH keeps the session up',
    sent: { bytes: buildUpdate(VALID_ATTRIBUTES + buildAttribute('c0', 17, '02020000fbf50000fbf5'), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'an empty NEXT_HOP keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, ''), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'a NEXT_HOP of 3 octets keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, 'c0a801'), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'a NEXT_HOP of 5 octets keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, 'c0a8010c00'), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'a NEXT_HOP of 0.0.0.0 keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, '00000000'), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'a NEXT_HOP of 127.0.0.1 keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, '7f000001'), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'a multicast NEXT_HOP keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, 'e0000001'), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: "a NEXT_HOP equal to the speaker's address keeps the session up",
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, NODE_ADDRESS_HEX), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'truncated attributes of unsupported extensions keep the session up',
    sent: {
      bytes: buildUpdate(
        VALID_ATTRIBUTES +
          buildAttribute('c0', 23, '00') +
          buildAttribute('c0', 35, '') +
          buildAttribute('c0', 40, '01'),
        NLRI,
      ),
    },
    expected: STAYS_UP,
  },
  {
    name: 'an MP_REACH_NLRI with an empty next hop resets the session',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildMpReach('', NLRI)) },
    expected: [3, 9],
  },
  {
    name: 'an MP_REACH_NLRI with a 17-octet next hop resets the session',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildMpReach('00'.repeat(17), NLRI)) },
    expected: [3, 9],
  },
  {
    name: 'an MP_REACH_NLRI for a family that was not negotiated keeps the session up',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildMpReach('00'.repeat(12), '', '001941')) },
    expected: STAYS_UP,
  },
  {
    name: 'a truncated MP_REACH_NLRI resets the session',
    sent: { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('80', 14, '0002')) },
    expected: [3, 9],
  },
  {
    name: 'a repeated End-of-RIB for a family that was not negotiated keeps the session up',
    sent: { bytes: buildUpdate(buildAttribute('80', 15, '001941')).repeat(2) },
    expected: STAYS_UP,
  },
  {
    name: 'a repeated End-of-RIB keeps the session up',
    sent: { bytes: buildUpdate('').repeat(2) },
    expected: STAYS_UP,
  },
  {
    name: 'MP_UNREACH_NLRI plus prefixes without mandatory attributes keeps the session up',
    sent: { bytes: buildUpdate(buildMpUnreach(NLRI), NLRI) },
    expected: STAYS_UP,
  },
  {
    name: 'MP_UNREACH_NLRI plus prefixes without mandatory attributes keeps a graceful restart session up',
    sent: { bytes: buildUpdate(buildMpUnreach(NLRI), NLRI), isGraceful: true },
    expected: STAYS_UP,
  },
  {
    name: 'End-of-RIB plus prefixes without mandatory attributes keeps a graceful restart session up',
    sent: { bytes: buildUpdate(buildMpUnreach(''), NLRI), isGraceful: true },
    expected: STAYS_UP,
  },
  {
    name: 'an announced IPv4 prefix of 33 bits resets the session',
    sent: { bytes: buildUpdate(VALID_ATTRIBUTES, '21cb00710000') },
    expected: [3, 10],
  },
  {
    name: 'a truncated last prefix resets the session',
    sent: { bytes: buildUpdate(VALID_ATTRIBUTES, '18cb00') },
    expected: [3, 10],
  },
  {
    name: 'a withdrawn IPv4 prefix of 33 bits resets the session',
    sent: { bytes: buildUpdate('', '', '21cb00710000') },
    expected: [3, 10],
  },
  {
    name: 'host bits set in a prefix keep the session up',
    sent: { bytes: buildUpdate(VALID_ATTRIBUTES, '17cb00ff') },
    expected: STAYS_UP,
  },
  {
    name: 'a prefix that one UPDATE both withdraws and announces keeps the session up',
    sent: { bytes: buildUpdate(VALID_ATTRIBUTES, NLRI + NLRI, NLRI + NLRI) },
    expected: STAYS_UP,
  },
]

export const MALFORMED_MESSAGE_CASES: readonly MalformedMessageCase[] = [...OPENS, ...FRAMES, ...UPDATES]
