// SPDX-License-Identifier: Apache-2.0
/** Table of malformed BGP messages and the speaker's expected reaction to each (RFC 4271 §6, RFC 7606). */

/** Either the session stays up, or it ends with a NOTIFICATION of this error code and subcode. */
export type Verdict = 'kept' | readonly [number, number]
/**
 * One case: its title, what the peer sends, and the expected result. `bytes` are sent once the session is up, and
 * `open` replaces the valid OPEN. With `isGraceful`, graceful restart (RFC 4724) is negotiated.
 */
export type HostileRow = readonly [
  name: string,
  sent: Readonly<{ open: string } | { bytes: string; isDripping?: true; isGraceful?: true }>,
  Verdict,
]

const MARKER = 'ff'.repeat(16)
export const [OURS, THEIRS] = [64_500, 64_501]

const hex = (value: number, bytes: number): string => value.toString(16).padStart(2 * bytes, '0')
const sized = (body: string, bytes: number): string => hex(body.length / 2, bytes) + body
const message = (type: number, body: string): string => `${MARKER}${hex(19 + body.length / 2, 2)}${hex(type, 1)}${body}`

/** Returns an OPEN in hex with the given optional parameters. Its fixed fields are valid unless overridden. */
function open(parameters: string, { version = 4, asn = THEIRS, hold = 90, id = '0a000001' } = {}): string {
  return message(1, hex(version, 1) + hex(asn, 2) + hex(hold, 2) + id + sized(parameters, 1))
}

const capabilities = (...all: readonly string[]): string => `02${sized(all.join(''), 1)}`
const MULTIPROTOCOL = '010400010001'
const REFRESH = '0200'
const RESTART = '40020078'
export const GOOD_OPEN = open(capabilities(MULTIPROTOCOL, REFRESH, RESTART))
/** OPEN in hex that advertises graceful restart for IPv4 with forwarding state preserved. */
export const GRACEFUL_OPEN = open(capabilities(MULTIPROTOCOL, REFRESH, '4006007800010180'))

function update(attributes: string, nlri = '', withdrawn = ''): string {
  return message(2, sized(withdrawn, 2) + sized(attributes, 2) + nlri)
}
const attribute = (flags: string, type: number, value: string): string => `${flags}${hex(type, 1)}${sized(value, 1)}`

const ORIGIN = attribute('40', 1, '00')
/** ASNs have two octets, because the 4-octet AS capability is not negotiated. */
const AS_PATH = attribute('40', 2, `0201${hex(THEIRS, 2)}`)
const NEXT_HOP = attribute('40', 3, 'c0a8010c')
const GOOD = ORIGIN + AS_PATH + NEXT_HOP
/** 203.0.113.0/24. */
const NLRI = '18cb0071'
const reach = (nextHop: string, nlri: string, family = '000101'): string =>
  attribute('80', 14, `${family}${sized(nextHop, 1)}00${nlri}`)

const unreach = (nlri: string, family = '000101'): string => attribute('80', 15, family + nlri)

/** The node's address in hex: 192.168.1.11, the first host address of the fixture. */
export const OUR_ADDRESS = 'c0a8010b'
const KEPT = 'kept'

const OPENS: readonly HostileRow[] = [
  ['an OPEN with a capability longer than its parameter is rejected', { open: open('0206410affff0000') }, [2, 0]],
  [
    'an OPEN with an empty 4-octet AS capability is rejected',
    { open: open(capabilities(MULTIPROTOCOL, '4100')) },
    [2, 0],
  ],
  [
    'an OPEN with a one-byte 4-octet AS capability is rejected',
    { open: open(capabilities(MULTIPROTOCOL, '410101')) },
    [2, 0],
  ],
  [
    'an OPEN with parameters longer than the message is rejected',
    { open: message(1, `04${hex(THEIRS, 2)}005a0a000001320200`) },
    [2, 0],
  ],
  [
    'an OPEN with a truncated RFC 9072 extended length is rejected',
    { open: message(1, `04${hex(THEIRS, 2)}005a0a000001ffff00`) },
    [2, 0],
  ],
  ['an OPEN with a trailing byte is rejected', { open: message(1, `04${hex(THEIRS, 2)}005a0a0000010000`) }, [2, 0]],
  ['an OPEN with an unknown optional parameter is rejected', { open: open('0900') }, [2, 4]],
  ['an OPEN with BGP version 3 is rejected', { open: open('', { version: 3 }) }, [2, 1]],
  ['an OPEN with an unexpected AS is rejected', { open: open('', { asn: 64_777 }) }, [2, 2]],
  ['an OPEN with router ID 0.0.0.0 is rejected', { open: open('', { id: '00000000' }) }, [2, 3]],
  ['an OPEN with a hold time of 1 s is rejected', { open: open('', { hold: 1 }) }, [2, 6]],
  ['a truncated OPEN is rejected', { open: message(1, '04') }, [1, 2]],
  ['an UPDATE in place of the OPEN is rejected', { open: update('') }, [5, 1]],
  [
    'an OPEN with unknown capabilities and empty host names is accepted',
    { open: open(capabilities(MULTIPROTOCOL, REFRESH, RESTART, 'f000', '49020000', '4b00', '4b0100')) },
    KEPT,
  ],
]

const FRAMES: readonly HostileRow[] = [
  ['a BGP marker that is not all ones resets the session', { bytes: `fe${MARKER.slice(2)}001304` }, [1, 1]],
  ['a BGP message length of 0 resets the session', { bytes: `${MARKER}000004` }, [1, 2]],
  ['a BGP message length of 18 resets the session', { bytes: `${MARKER}001204` }, [1, 2]],
  ['a BGP message length of 4097 resets the session', { bytes: `${MARKER}100102${'00'.repeat(4078)}` }, [1, 2]],
  ['a BGP message length of 65535 resets the session', { bytes: `${MARKER}ffff02` }, [1, 2]],
  ['an unknown BGP message type resets the session', { bytes: message(9, '') }, [1, 3]],
  ['a KEEPALIVE with a body resets the session', { bytes: message(4, '00') }, [1, 2]],
  ['a second OPEN resets the session', { bytes: GOOD_OPEN }, [5, 3]],
  ['a ROUTE-REFRESH of the wrong length resets the session', { bytes: message(5, '000100') }, [1, 2]],
  ['a ROUTE-REFRESH for a family that was not negotiated is tolerated', { bytes: message(5, '00190041') }, KEPT],
  ['an UPDATE that arrives one byte at a time is accepted', { bytes: update(GOOD, NLRI), isDripping: true }, KEPT],
  ['1,000 UPDATEs in one write are accepted', { bytes: update(GOOD, NLRI).repeat(1000) }, KEPT],
]

const UPDATES: readonly HostileRow[] = [
  ['withdrawn routes longer than the UPDATE reset the session', { bytes: message(2, '00ff0000') }, [3, 1]],
  ['attributes longer than the UPDATE reset the session', { bytes: message(2, '000000ff') }, [3, 1]],
  [
    'a last attribute that overruns the attribute list keeps the session up',
    { bytes: update(`${GOOD}8004ff00`, NLRI) },
    KEPT,
  ],
  [
    'an attribute with a truncated extended length keeps the session up',
    { bytes: update(`${GOOD}900400`, NLRI) },
    KEPT,
  ],
  ['no attributes in an UPDATE with prefixes: the session stays up', { bytes: update('', NLRI) }, KEPT],
  [
    'an UPDATE with only unknown attributes keeps the session up',
    { bytes: update(attribute('c0', 200, 'abcd'), NLRI) },
    KEPT,
  ],
  ['no ORIGIN in an UPDATE with prefixes: the session stays up', { bytes: update(AS_PATH + NEXT_HOP, NLRI) }, KEPT],
  ['a duplicate attribute keeps the session up', { bytes: update(GOOD + ORIGIN, NLRI) }, KEPT],
  [
    'an unrecognized well-known attribute resets the session',
    { bytes: update(GOOD + attribute('40', 99, '00'), NLRI) },
    [3, 2],
  ],
  [
    'an ORIGIN value of 3 keeps the session up',
    { bytes: update(attribute('40', 1, '03') + AS_PATH + NEXT_HOP, NLRI) },
    KEPT,
  ],
  [
    'an ORIGIN flagged as optional keeps the session up',
    { bytes: update(attribute('c0', 1, '00') + AS_PATH + NEXT_HOP, NLRI) },
    KEPT,
  ],
  [
    'an AS_PATH with an empty segment keeps the session up',
    { bytes: update(ORIGIN + attribute('40', 2, '0200') + NEXT_HOP, NLRI) },
    KEPT,
  ],
  [
    'an AS_PATH segment of type 0 keeps the session up',
    { bytes: update(ORIGIN + attribute('40', 2, '0001fbf5') + NEXT_HOP, NLRI) },
    KEPT,
  ],
  [
    'an AS_PATH segment of type 255 keeps the session up',
    { bytes: update(ORIGIN + attribute('40', 2, 'ff01fbf5') + NEXT_HOP, NLRI) },
    KEPT,
  ],
  [
    'an AS_PATH with unnegotiated 4-octet ASNs keeps the session up',
    { bytes: update(ORIGIN + attribute('40', 2, '02010000fbf5') + NEXT_HOP, NLRI) },
    KEPT,
  ],
  [
    'an AS4_PATH longer than the AS_PATH keeps the session up',
    { bytes: update(GOOD + attribute('c0', 17, '02020000fbf50000fbf5'), NLRI) },
    KEPT,
  ],
  ['an empty NEXT_HOP keeps the session up', { bytes: update(ORIGIN + AS_PATH + attribute('40', 3, ''), NLRI) }, KEPT],
  [
    'a NEXT_HOP of 3 octets keeps the session up',
    { bytes: update(ORIGIN + AS_PATH + attribute('40', 3, 'c0a801'), NLRI) },
    KEPT,
  ],
  [
    'a NEXT_HOP of 5 octets keeps the session up',
    { bytes: update(ORIGIN + AS_PATH + attribute('40', 3, 'c0a8010c00'), NLRI) },
    KEPT,
  ],
  [
    'a NEXT_HOP of 0.0.0.0 keeps the session up',
    { bytes: update(ORIGIN + AS_PATH + attribute('40', 3, '00000000'), NLRI) },
    KEPT,
  ],
  [
    'a NEXT_HOP of 127.0.0.1 keeps the session up',
    { bytes: update(ORIGIN + AS_PATH + attribute('40', 3, '7f000001'), NLRI) },
    KEPT,
  ],
  [
    'a multicast NEXT_HOP keeps the session up',
    { bytes: update(ORIGIN + AS_PATH + attribute('40', 3, 'e0000001'), NLRI) },
    KEPT,
  ],
  [
    "a NEXT_HOP equal to the speaker's address keeps the session up",
    { bytes: update(ORIGIN + AS_PATH + attribute('40', 3, OUR_ADDRESS), NLRI) },
    KEPT,
  ],
  [
    'truncated attributes of unsupported extensions keep the session up',
    { bytes: update(GOOD + attribute('c0', 23, '00') + attribute('c0', 35, '') + attribute('c0', 40, '01'), NLRI) },
    KEPT,
  ],
  [
    'an MP_REACH_NLRI with an empty next hop resets the session',
    { bytes: update(ORIGIN + AS_PATH + reach('', NLRI)) },
    [3, 9],
  ],
  [
    'an MP_REACH_NLRI with a 17-octet next hop resets the session',
    { bytes: update(ORIGIN + AS_PATH + reach('00'.repeat(17), NLRI)) },
    [3, 9],
  ],
  [
    'an MP_REACH_NLRI for a family that was not negotiated keeps the session up',
    { bytes: update(ORIGIN + AS_PATH + reach('00'.repeat(12), '', '001941')) },
    KEPT,
  ],
  [
    'a truncated MP_REACH_NLRI resets the session',
    { bytes: update(ORIGIN + AS_PATH + attribute('80', 14, '0002')) },
    [3, 9],
  ],
  [
    'a repeated End-of-RIB for a family that was not negotiated keeps the session up',
    { bytes: update(attribute('80', 15, '001941')).repeat(2) },
    KEPT,
  ],
  ['a repeated End-of-RIB keeps the session up', { bytes: update('').repeat(2) }, KEPT],
  [
    'MP_UNREACH_NLRI plus prefixes without mandatory attributes keeps the session up',
    { bytes: update(unreach(NLRI), NLRI) },
    KEPT,
  ],
  [
    'MP_UNREACH_NLRI plus prefixes without mandatory attributes keeps a graceful restart session up',
    { bytes: update(unreach(NLRI), NLRI), isGraceful: true },
    KEPT,
  ],
  [
    'End-of-RIB plus prefixes without mandatory attributes keeps a graceful restart session up',
    { bytes: update(unreach(''), NLRI), isGraceful: true },
    KEPT,
  ],
  ['an announced IPv4 prefix of 33 bits resets the session', { bytes: update(GOOD, '21cb00710000') }, [3, 10]],
  ['a truncated last prefix resets the session', { bytes: update(GOOD, '18cb00') }, [3, 10]],
  ['a withdrawn IPv4 prefix of 33 bits resets the session', { bytes: update('', '', '21cb00710000') }, [3, 10]],
  ['host bits set in a prefix keep the session up', { bytes: update(GOOD, '17cb00ff') }, KEPT],
  [
    'a prefix that one UPDATE both withdraws and announces keeps the session up',
    { bytes: update(GOOD, NLRI + NLRI, NLRI + NLRI) },
    KEPT,
  ],
]

export const HOSTILE_ROWS: readonly HostileRow[] = [...OPENS, ...FRAMES, ...UPDATES]
