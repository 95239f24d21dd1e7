// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex, toHex } from './bytes.ts'
import {
  decodeRouterMessage,
  encodeRouterMessage,
  type MalformedRouterMessage,
  type RouterMessage,
} from './router-advertisement.ts'

const PEER = 'fe80::1'
const decode = (hex: string, fields: { from?: string; hopLimit?: number } = {}) =>
  decodeRouterMessage({ bytes: fromHex(hex), from: PEER, hopLimit: 255, ...fields })

const MAC = '0101 0e62bbad8b38'
const MAC_TEXT = '0e:62:bb:ad:8b:38'
/** A router advertisement as sent by FRR 8.4, with hop limit 64 and a lifetime of 30 s. */
const FRR = `8600 0000 40 00 001e 00000000 00000000 ${MAC}`
const buildAdvertisementHex = (lifetime: string) => `8600 0000 00 00 ${lifetime} 00000000 00000000`
const ZERO_LIFETIME_RA = buildAdvertisementHex('0000')
const SOLICITATION = '8500 0000 00000000'
const buildAdvertisement = (lifetimeS: number, linkLayer: string | null): RouterMessage => ({
  type: 'advertisement',
  lifetimeS,
  linkLayer,
})
const buildSolicitation = (linkLayer: string | null): RouterMessage => ({ type: 'solicitation', linkLayer })

const VALID_CASES: [string, string, string, RouterMessage][] = [
  ['an advertisement from FRR', FRR, PEER, buildAdvertisement(30, MAC_TEXT)],
  ['an advertisement with lifetime 0 and no options', ZERO_LIFETIME_RA, PEER, buildAdvertisement(0, null)],
  ['the maximum router lifetime', buildAdvertisementHex('ffff'), PEER, buildAdvertisement(65_535, null)],
  [
    'MTU and prefix options',
    `${ZERO_LIFETIME_RA} 0501 0000000005dc 0304${'00'.repeat(30)}`,
    PEER,
    buildAdvertisement(0, null),
  ],
  [
    'a link-layer address after an unknown option',
    `${ZERO_LIFETIME_RA} fd01 000000000000 ${MAC}`,
    PEER,
    buildAdvertisement(0, MAC_TEXT),
  ],
  [
    'a 14-byte link-layer address, which it ignores',
    `${ZERO_LIFETIME_RA} 0102 ${'00'.repeat(14)}`,
    PEER,
    buildAdvertisement(0, null),
  ],
  [
    'two link-layer addresses, using the first',
    `${ZERO_LIFETIME_RA} ${MAC} 0101 020000000001`,
    PEER,
    buildAdvertisement(0, MAC_TEXT),
  ],
  ['a source at the end of fe80::/10', ZERO_LIFETIME_RA, 'febf:ffff::1', buildAdvertisement(0, null)],
  ['a solicitation', SOLICITATION, PEER, buildSolicitation(null)],
  ['a solicitation with a link-layer address', `${SOLICITATION} ${MAC}`, PEER, buildSolicitation(MAC_TEXT)],
  ['a solicitation from the unspecified address', SOLICITATION, '::', buildSolicitation(null)],
  ['a solicitation from a global address', SOLICITATION, '2001:db8::1', buildSolicitation(null)],
]
for (const [name, hex, from, expected] of VALID_CASES)
  test(`decodeRouterMessage accepts ${name}`, () => assert.deepEqual(decode(hex, { from }), expected))

const MALFORMED_CASES: [string, ReturnType<typeof decode>, MalformedRouterMessage['malformed']][] = [
  ['nothing', decode(''), 'truncated'],
  ['an advertisement of 15 bytes', decode(ZERO_LIFETIME_RA.slice(0, -2)), 'truncated'],
  ['a solicitation of 7 bytes', decode(SOLICITATION.slice(0, -2)), 'truncated'],
  ['a neighbor solicitation', decode(ZERO_LIFETIME_RA.replace('86', '87')), 'type'],
  ['ICMPv6 code 1', decode(ZERO_LIFETIME_RA.replace('8600', '8601')), 'code'],
  ['a hop limit of 254', decode(ZERO_LIFETIME_RA, { hopLimit: 254 }), 'hopLimit'],
  ['an advertisement from a global address', decode(ZERO_LIFETIME_RA, { from: '2001:db8::1' }), 'source'],
  ['an advertisement from fe8::1, which is not link-local', decode(ZERO_LIFETIME_RA, { from: 'fe8::1' }), 'source'],
  ['an advertisement from fec0::1, which is not link-local', decode(ZERO_LIFETIME_RA, { from: 'fec0::1' }), 'source'],
  ['an advertisement from an IPv4 address', decode(ZERO_LIFETIME_RA, { from: '192.0.2.1' }), 'source'],
  ['a source that is not an IP address', decode(ZERO_LIFETIME_RA, { from: 'router' }), 'source'],
  ['an option of length 0', decode(`${ZERO_LIFETIME_RA} 0100 020000000001`), 'option'],
  ['an option that is longer than the message', decode(`${ZERO_LIFETIME_RA} 0102 020000000001`), 'option'],
  ['a truncated option', decode(`${ZERO_LIFETIME_RA} 01`), 'option'],
  ['a solicitation from :: with a link-layer address', decode(`${SOLICITATION} ${MAC}`, { from: '::' }), 'option'],
]
for (const [name, outcome, malformed] of MALFORMED_CASES)
  test(`decodeRouterMessage drops ${name} with reason ${malformed}`, () => assert.deepEqual(outcome, { malformed }))

test('decodeRouterMessage rejects a truncated message unless it ends at an option boundary', () => {
  const message = fromHex(`${FRR} 0501 0000000005dc`)
  for (let length = 0; length < message.length; length++) {
    const decoded = decodeRouterMessage({ bytes: message.subarray(0, length), from: PEER, hopLimit: 255 })
    assert.equal('malformed' in decoded, length !== 16 && length !== 24, `${length} bytes`)
  }
})

const ROUND_TRIP_CASES: [string, RouterMessage, string][] = [
  ['an advertisement with a link-layer address', buildAdvertisement(0, MAC_TEXT), `${ZERO_LIFETIME_RA} ${MAC}`],
  ['an advertisement with a router lifetime', buildAdvertisement(1800, null), buildAdvertisementHex('0708')],
  ['a solicitation with a link-layer address', buildSolicitation(MAC_TEXT), `${SOLICITATION} ${MAC}`],
]
for (const [name, message, hex] of ROUND_TRIP_CASES) {
  test(`encodeRouterMessage and decodeRouterMessage round-trip ${name}`, () => {
    const bytes = encodeRouterMessage(message)
    assert.equal(toHex(bytes), hex.replaceAll(' ', ''))
    assert.deepEqual(decodeRouterMessage({ bytes, from: PEER, hopLimit: 255 }), message)
  })
}
