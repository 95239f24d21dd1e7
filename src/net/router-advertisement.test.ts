// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHex, encodeHex } from './mac-and-hex.ts'
import {
  decodeRouterMessage,
  encodeRouterMessage,
  type MalformedRouterMessage,
  type RouterDiscoveryMessage,
} from './router-advertisement.ts'

const PEER = 'fe80::1'
const decode = (hex: string, fields: { from?: string; hopLimit?: number } = {}) =>
  decodeRouterMessage({ bytes: decodeHex(hex), from: PEER, hopLimit: 255, ...fields })

const MAC = '0101 0e62bbad8b38'
const MAC_TEXT = '0e:62:bb:ad:8b:38'
/** A router advertisement as sent by FRR 8.4, with hop limit 64 and a lifetime of 30 s. */
const FRR = `8600 0000 40 00 001e 00000000 00000000 ${MAC}`
const buildAdvertisementHex = (lifetime: string) => `8600 0000 00 00 ${lifetime} 00000000 00000000`
const ZERO_LIFETIME_RA = buildAdvertisementHex('0000')
const SOLICITATION = '8500 0000 00000000'
const buildAdvertisement = (lifetimeS: number, linkLayer: string | null): RouterDiscoveryMessage => ({
  type: 'advertisement',
  lifetimeS,
  linkLayer,
})
const buildSolicitation = (linkLayer: string | null): RouterDiscoveryMessage => ({ type: 'solicitation', linkLayer })

const VALID_CASES: Readonly<{ name: string; hex: string; from: string; expected: RouterDiscoveryMessage }>[] = [
  { name: 'an advertisement from FRR', hex: FRR, from: PEER, expected: buildAdvertisement(30, MAC_TEXT) },
  {
    name: 'an advertisement with lifetime 0 and no options',
    hex: ZERO_LIFETIME_RA,
    from: PEER,
    expected: buildAdvertisement(0, null),
  },
  {
    name: 'the maximum router lifetime',
    hex: buildAdvertisementHex('ffff'),
    from: PEER,
    expected: buildAdvertisement(65_535, null),
  },
  {
    name: 'MTU and prefix options',
    hex: `${ZERO_LIFETIME_RA} 0501 0000000005dc 0304${'00'.repeat(30)}`,
    from: PEER,
    expected: buildAdvertisement(0, null),
  },
  {
    name: 'a link-layer address after an unknown option',
    hex: `${ZERO_LIFETIME_RA} fd01 000000000000 ${MAC}`,
    from: PEER,
    expected: buildAdvertisement(0, MAC_TEXT),
  },
  {
    name: 'a 14-byte link-layer address, which it ignores',
    hex: `${ZERO_LIFETIME_RA} 0102 ${'00'.repeat(14)}`,
    from: PEER,
    expected: buildAdvertisement(0, null),
  },
  {
    name: 'two link-layer addresses, using the first',
    hex: `${ZERO_LIFETIME_RA} ${MAC} 0101 020000000001`,
    from: PEER,
    expected: buildAdvertisement(0, MAC_TEXT),
  },
  {
    name: 'a source at the end of fe80::/10',
    hex: ZERO_LIFETIME_RA,
    from: 'febf:ffff::1',
    expected: buildAdvertisement(0, null),
  },
  { name: 'a solicitation', hex: SOLICITATION, from: PEER, expected: buildSolicitation(null) },
  {
    name: 'a solicitation with a link-layer address',
    hex: `${SOLICITATION} ${MAC}`,
    from: PEER,
    expected: buildSolicitation(MAC_TEXT),
  },
  {
    name: 'a solicitation from the unspecified address',
    hex: SOLICITATION,
    from: '::',
    expected: buildSolicitation(null),
  },
  {
    name: 'a solicitation from a global address',
    hex: SOLICITATION,
    from: '2001:db8::1',
    expected: buildSolicitation(null),
  },
]
for (const { name, hex, from, expected } of VALID_CASES) {
  test(`the decoder of IPv6 router advertisements and solicitations accepts ${name}`, () =>
    assert.deepEqual(decode(hex, { from }), expected))
}

const MALFORMED_CASES: Readonly<{
  name: string
  outcome: ReturnType<typeof decode>
  malformed: MalformedRouterMessage['malformed']
}>[] = [
  { name: 'nothing', outcome: decode(''), malformed: 'truncated' },
  { name: 'an advertisement of 15 bytes', outcome: decode(ZERO_LIFETIME_RA.slice(0, -2)), malformed: 'truncated' },
  { name: 'a solicitation of 7 bytes', outcome: decode(SOLICITATION.slice(0, -2)), malformed: 'truncated' },
  { name: 'a neighbor solicitation', outcome: decode(ZERO_LIFETIME_RA.replace('86', '87')), malformed: 'type' },
  { name: 'ICMPv6 code 1', outcome: decode(ZERO_LIFETIME_RA.replace('8600', '8601')), malformed: 'code' },
  { name: 'a hop limit of 254', outcome: decode(ZERO_LIFETIME_RA, { hopLimit: 254 }), malformed: 'hopLimit' },
  {
    name: 'an advertisement from a global address',
    outcome: decode(ZERO_LIFETIME_RA, { from: '2001:db8::1' }),
    malformed: 'source',
  },
  {
    name: 'an advertisement from fe8::1, which is not link-local',
    outcome: decode(ZERO_LIFETIME_RA, { from: 'fe8::1' }),
    malformed: 'source',
  },
  {
    name: 'an advertisement from fec0::1, which is not link-local',
    outcome: decode(ZERO_LIFETIME_RA, { from: 'fec0::1' }),
    malformed: 'source',
  },
  {
    name: 'an advertisement from an IPv4 address',
    outcome: decode(ZERO_LIFETIME_RA, { from: '192.0.2.1' }),
    malformed: 'source',
  },
  {
    name: 'a source that is not an IP address',
    outcome: decode(ZERO_LIFETIME_RA, { from: 'router' }),
    malformed: 'source',
  },
  { name: 'an option of length 0', outcome: decode(`${ZERO_LIFETIME_RA} 0100 020000000001`), malformed: 'option' },
  {
    name: 'an option that is longer than the message',
    outcome: decode(`${ZERO_LIFETIME_RA} 0102 020000000001`),
    malformed: 'option',
  },
  { name: 'a truncated option', outcome: decode(`${ZERO_LIFETIME_RA} 01`), malformed: 'option' },
  {
    name: 'a solicitation from :: with a link-layer address',
    outcome: decode(`${SOLICITATION} ${MAC}`, { from: '::' }),
    malformed: 'option',
  },
]
for (const { name, outcome, malformed } of MALFORMED_CASES) {
  test(`the decoder of IPv6 router advertisements and solicitations drops ${name} with reason ${malformed}`, () =>
    assert.deepEqual(outcome, { malformed }))
}

test('the decoder of IPv6 router discovery messages rejects a truncated message unless it ends at an option boundary', () => {
  const message = decodeHex(`${FRR} 0501 0000000005dc`)
  for (let length = 0; length < message.length; length++) {
    const decoded = decodeRouterMessage({ bytes: message.subarray(0, length), from: PEER, hopLimit: 255 })
    assert.equal('malformed' in decoded, length !== 16 && length !== 24, `${length} bytes`)
  }
})

const ROUND_TRIP_CASES: Readonly<{ name: string; message: RouterDiscoveryMessage; hex: string }>[] = [
  {
    name: 'an advertisement with a link-layer address',
    message: buildAdvertisement(0, MAC_TEXT),
    hex: `${ZERO_LIFETIME_RA} ${MAC}`,
  },
  {
    name: 'an advertisement with a router lifetime',
    message: buildAdvertisement(1800, null),
    hex: buildAdvertisementHex('0708'),
  },
  {
    name: 'a solicitation with a link-layer address',
    message: buildSolicitation(MAC_TEXT),
    hex: `${SOLICITATION} ${MAC}`,
  },
]
for (const { name, message, hex } of ROUND_TRIP_CASES) {
  test(`the codec for IPv6 router discovery messages round-trips ${name}`, () => {
    const bytes = encodeRouterMessage(message)
    assert.equal(encodeHex(bytes), hex.replaceAll(' ', ''))
    assert.deepEqual(decodeRouterMessage({ bytes, from: PEER, hopLimit: 255 }), message)
  })
}

for (const message of [buildAdvertisement(0, MAC_TEXT), buildSolicitation(null)]) {
  test(`decodeRouterMessage recognizes the ${message.type} of a speaker`, () => {
    const sent = { ...message, isFromSpeaker: true } as const
    assert.deepEqual(decode(encodeHex(encodeRouterMessage(sent))), sent)
  })
}

test("decodeRouterMessage does not take a router's own nonce for a speaker's", () => {
  assert.deepEqual(decode(`${ZERO_LIFETIME_RA} 0e01 010203040506`), buildAdvertisement(0, null))
})
