// SPDX-License-Identifier: Apache-2.0
/** Table of malformed BGP messages and the speaker's expected reaction to each (RFC 4271 §6, RFC 7606). */

/** Either the session stays up, or it ends with a NOTIFICATION of this error code and subcode. */
export type ExpectedSessionResult = 'kept' | readonly [number, number]
/**
 * One case: its title, what the peer sends, and the expected result. `bytes` are sent once the session is up, and
 * `open` replaces the valid OPEN. With `isGraceful`, graceful restart (RFC 4724) is negotiated.
 */
export type MalformedMessageCase = readonly [
  name: string,
  sent: Readonly<{ open: string } | { bytes: string; isDripping?: true; isGraceful?: true }>,
  ExpectedSessionResult,
]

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
  ['an OPEN with a capability longer than its parameter is rejected', { open: buildOpen('0206410affff0000') }, [2, 0]],
  [
    'an OPEN with an empty 4-octet AS capability is rejected',
    { open: buildOpen(buildCapabilities(MULTIPROTOCOL, '4100')) },
    [2, 0],
  ],
  [
    'an OPEN with a one-byte 4-octet AS capability is rejected',
    { open: buildOpen(buildCapabilities(MULTIPROTOCOL, '410101')) },
    [2, 0],
  ],
  [
    'an OPEN with parameters longer than the message is rejected',
    { open: buildMessage(1, `04${formatHex(ROUTER_ASN, 2)}005a0a000001320200`) },
    [2, 0],
  ],
  [
    'an OPEN with a truncated RFC 9072 extended length is rejected',
    { open: buildMessage(1, `04${formatHex(ROUTER_ASN, 2)}005a0a000001ffff00`) },
    [2, 0],
  ],
  [
    'an OPEN with a trailing byte is rejected',
    { open: buildMessage(1, `04${formatHex(ROUTER_ASN, 2)}005a0a0000010000`) },
    [2, 0],
  ],
  ['an OPEN with an unknown optional parameter is rejected', { open: buildOpen('0900') }, [2, 4]],
  ['an OPEN with BGP version 3 is rejected', { open: buildOpen('', { version: 3 }) }, [2, 1]],
  ['an OPEN with an unexpected AS is rejected', { open: buildOpen('', { asn: 64_777 }) }, [2, 2]],
  ['an OPEN with router ID 0.0.0.0 is rejected', { open: buildOpen('', { id: '00000000' }) }, [2, 3]],
  ['an OPEN with a hold time of 1 s is rejected', { open: buildOpen('', { hold: 1 }) }, [2, 6]],
  ['a truncated OPEN is rejected', { open: buildMessage(1, '04') }, [1, 2]],
  ['an UPDATE in place of the OPEN is rejected', { open: buildUpdate('') }, [5, 1]],
  [
    'an OPEN with unknown capabilities and empty host names is accepted',
    { open: buildOpen(buildCapabilities(MULTIPROTOCOL, REFRESH, RESTART, 'f000', '49020000', '4b00', '4b0100')) },
    STAYS_UP,
  ],
]

const FRAMES: readonly MalformedMessageCase[] = [
  ['a BGP marker that is not all ones resets the session', { bytes: `fe${MARKER.slice(2)}001304` }, [1, 1]],
  ['a BGP message length of 0 resets the session', { bytes: `${MARKER}000004` }, [1, 2]],
  ['a BGP message length of 18 resets the session', { bytes: `${MARKER}001204` }, [1, 2]],
  ['a BGP message length of 4097 resets the session', { bytes: `${MARKER}100102${'00'.repeat(4078)}` }, [1, 2]],
  ['a BGP message length of 65535 resets the session', { bytes: `${MARKER}ffff02` }, [1, 2]],
  ['an unknown BGP message type resets the session', { bytes: buildMessage(9, '') }, [1, 3]],
  ['a KEEPALIVE with a body resets the session', { bytes: buildMessage(4, '00') }, [1, 2]],
  ['a second OPEN resets the session', { bytes: VALID_OPEN_HEX }, [5, 3]],
  ['a ROUTE-REFRESH of the wrong length resets the session', { bytes: buildMessage(5, '000100') }, [1, 2]],
  [
    'a ROUTE-REFRESH for a family that was not negotiated is tolerated',
    { bytes: buildMessage(5, '00190041') },
    STAYS_UP,
  ],
  [
    'an UPDATE that arrives one byte at a time is accepted',
    { bytes: buildUpdate(VALID_ATTRIBUTES, NLRI), isDripping: true },
    STAYS_UP,
  ],
  ['1,000 UPDATEs in one write are accepted', { bytes: buildUpdate(VALID_ATTRIBUTES, NLRI).repeat(1000) }, STAYS_UP],
]

const UPDATES: readonly MalformedMessageCase[] = [
  ['withdrawn routes longer than the UPDATE reset the session', { bytes: buildMessage(2, '00ff0000') }, [3, 1]],
  ['attributes longer than the UPDATE reset the session', { bytes: buildMessage(2, '000000ff') }, [3, 1]],
  [
    'a last attribute that overruns the attribute list keeps the session up',
    { bytes: buildUpdate(`${VALID_ATTRIBUTES}8004ff00`, NLRI) },
    STAYS_UP,
  ],
  [
    'an attribute with a truncated extended length keeps the session up',
    { bytes: buildUpdate(`${VALID_ATTRIBUTES}900400`, NLRI) },
    STAYS_UP,
  ],
  ['no attributes in an UPDATE with prefixes: the session stays up', { bytes: buildUpdate('', NLRI) }, STAYS_UP],
  [
    'an UPDATE with only unknown attributes keeps the session up',
    { bytes: buildUpdate(buildAttribute('c0', 200, 'abcd'), NLRI) },
    STAYS_UP,
  ],
  [
    'no ORIGIN in an UPDATE with prefixes: the session stays up',
    { bytes: buildUpdate(AS_PATH + NEXT_HOP, NLRI) },
    STAYS_UP,
  ],
  ['a duplicate attribute keeps the session up', { bytes: buildUpdate(VALID_ATTRIBUTES + ORIGIN, NLRI) }, STAYS_UP],
  [
    'an unrecognized well-known attribute resets the session',
    { bytes: buildUpdate(VALID_ATTRIBUTES + buildAttribute('40', 99, '00'), NLRI) },
    [3, 2],
  ],
  [
    'an ORIGIN value of 3 keeps the session up',
    { bytes: buildUpdate(buildAttribute('40', 1, '03') + AS_PATH + NEXT_HOP, NLRI) },
    STAYS_UP,
  ],
  [
    'an ORIGIN flagged as optional keeps the session up',
    { bytes: buildUpdate(buildAttribute('c0', 1, '00') + AS_PATH + NEXT_HOP, NLRI) },
    STAYS_UP,
  ],
  [
    'an AS_PATH with an empty segment keeps the session up',
    { bytes: buildUpdate(ORIGIN + buildAttribute('40', 2, '0200') + NEXT_HOP, NLRI) },
    STAYS_UP,
  ],
  [
    'an AS_PATH segment of type 0 keeps the session up',
    { bytes: buildUpdate(ORIGIN + buildAttribute('40', 2, '0001fbf5') + NEXT_HOP, NLRI) },
    STAYS_UP,
  ],
  [
    'an AS_PATH segment of type 255 keeps the session up',
    { bytes: buildUpdate(ORIGIN + buildAttribute('40', 2, 'ff01fbf5') + NEXT_HOP, NLRI) },
    STAYS_UP,
  ],
  [
    'an AS_PATH with unnegotiated 4-octet ASNs keeps the session up',
    { bytes: buildUpdate(ORIGIN + buildAttribute('40', 2, '02010000fbf5') + NEXT_HOP, NLRI) },
    STAYS_UP,
  ],
  [
    'an AS4_PATH longer than the AS_PATH keeps the session up',
    { bytes: buildUpdate(VALID_ATTRIBUTES + buildAttribute('c0', 17, '02020000fbf50000fbf5'), NLRI) },
    STAYS_UP,
  ],
  [
    'an empty NEXT_HOP keeps the session up',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, ''), NLRI) },
    STAYS_UP,
  ],
  [
    'a NEXT_HOP of 3 octets keeps the session up',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, 'c0a801'), NLRI) },
    STAYS_UP,
  ],
  [
    'a NEXT_HOP of 5 octets keeps the session up',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, 'c0a8010c00'), NLRI) },
    STAYS_UP,
  ],
  [
    'a NEXT_HOP of 0.0.0.0 keeps the session up',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, '00000000'), NLRI) },
    STAYS_UP,
  ],
  [
    'a NEXT_HOP of 127.0.0.1 keeps the session up',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, '7f000001'), NLRI) },
    STAYS_UP,
  ],
  [
    'a multicast NEXT_HOP keeps the session up',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, 'e0000001'), NLRI) },
    STAYS_UP,
  ],
  [
    "a NEXT_HOP equal to the speaker's address keeps the session up",
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('40', 3, NODE_ADDRESS_HEX), NLRI) },
    STAYS_UP,
  ],
  [
    'truncated attributes of unsupported extensions keep the session up',
    {
      bytes: buildUpdate(
        VALID_ATTRIBUTES +
          buildAttribute('c0', 23, '00') +
          buildAttribute('c0', 35, '') +
          buildAttribute('c0', 40, '01'),
        NLRI,
      ),
    },
    STAYS_UP,
  ],
  [
    'an MP_REACH_NLRI with an empty next hop resets the session',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildMpReach('', NLRI)) },
    [3, 9],
  ],
  [
    'an MP_REACH_NLRI with a 17-octet next hop resets the session',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildMpReach('00'.repeat(17), NLRI)) },
    [3, 9],
  ],
  [
    'an MP_REACH_NLRI for a family that was not negotiated keeps the session up',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildMpReach('00'.repeat(12), '', '001941')) },
    STAYS_UP,
  ],
  [
    'a truncated MP_REACH_NLRI resets the session',
    { bytes: buildUpdate(ORIGIN + AS_PATH + buildAttribute('80', 14, '0002')) },
    [3, 9],
  ],
  [
    'a repeated End-of-RIB for a family that was not negotiated keeps the session up',
    { bytes: buildUpdate(buildAttribute('80', 15, '001941')).repeat(2) },
    STAYS_UP,
  ],
  ['a repeated End-of-RIB keeps the session up', { bytes: buildUpdate('').repeat(2) }, STAYS_UP],
  [
    'MP_UNREACH_NLRI plus prefixes without mandatory attributes keeps the session up',
    { bytes: buildUpdate(buildMpUnreach(NLRI), NLRI) },
    STAYS_UP,
  ],
  [
    'MP_UNREACH_NLRI plus prefixes without mandatory attributes keeps a graceful restart session up',
    { bytes: buildUpdate(buildMpUnreach(NLRI), NLRI), isGraceful: true },
    STAYS_UP,
  ],
  [
    'End-of-RIB plus prefixes without mandatory attributes keeps a graceful restart session up',
    { bytes: buildUpdate(buildMpUnreach(''), NLRI), isGraceful: true },
    STAYS_UP,
  ],
  [
    'an announced IPv4 prefix of 33 bits resets the session',
    { bytes: buildUpdate(VALID_ATTRIBUTES, '21cb00710000') },
    [3, 10],
  ],
  ['a truncated last prefix resets the session', { bytes: buildUpdate(VALID_ATTRIBUTES, '18cb00') }, [3, 10]],
  ['a withdrawn IPv4 prefix of 33 bits resets the session', { bytes: buildUpdate('', '', '21cb00710000') }, [3, 10]],
  ['host bits set in a prefix keep the session up', { bytes: buildUpdate(VALID_ATTRIBUTES, '17cb00ff') }, STAYS_UP],
  [
    'a prefix that one UPDATE both withdraws and announces keeps the session up',
    { bytes: buildUpdate(VALID_ATTRIBUTES, NLRI + NLRI, NLRI + NLRI) },
    STAYS_UP,
  ],
]

export const MALFORMED_MESSAGE_CASES: readonly MalformedMessageCase[] = [...OPENS, ...FRAMES, ...UPDATES]
