// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SAMPLE_PEER_STATS, SAMPLE_PEERS } from '../../../test/framework/builders/speaker/bgp-peers-fixture.ts'
import { encodeBgpMessage } from '../../bgp/codec/codec.ts'
import { INITIAL_CODEC_OPTIONS, type UpdateMessage } from '../../bgp/codec/message-types.ts'
import { createLog, type Log } from '../../lib/log.ts'
import { asRecord } from '../../lib/unstructured.ts'
import { parseCidr } from '../../net/prefix.ts'
import { BgpDebugLog } from './debug-log.ts'

type Line = Readonly<Record<string, unknown>>

function createDebugLog(peerStats = SAMPLE_PEER_STATS): { bgp: BgpDebugLog; lines: Line[] } {
  const lines: Line[] = []
  const log: Log = createLog('info', (line) => {
    const { ts: _, level: _level, ...rest }: Line = JSON.parse(line)
    lines.push(rest)
  })
  return { bgp: new BgpDebugLog(log, peerStats), lines }
}

const KEEPALIVE = { type: 'keepalive' } as const

const NEIGHBOR_CASES: readonly Readonly<{ neighbor: string; expected: readonly string[] }>[] = [
  { neighbor: '10.0.0.1', expected: ['tor-a'] },
  { neighbor: 'fd00::2', expected: ['tor-b'] },
  { neighbor: 'eth1', expected: ['uplink'] },
  { neighbor: 'tor-b', expected: ['tor-b'] },
  { neighbor: '10.0.0.10', expected: [] },
  { neighbor: '', expected: [] },
]
for (const { neighbor, expected } of NEIGHBOR_CASES) {
  test(`BgpDebugLog selects the peers that match the neighbor ${JSON.stringify(neighbor)}`, () =>
    assert.deepEqual(createDebugLog().bgp.debugBgp(neighbor, true), expected))
}

test('BgpDebugLog matches a link-local neighbor with and without its zone', () => {
  const [tor] = SAMPLE_PEERS
  const unnumbered = { ...(tor ?? assert.fail()), name: 'uplink', to: { address: 'fe80::1%eth1', port: 179 } }
  const { bgp } = createDebugLog({ ...SAMPLE_PEER_STATS, peers: () => [unnumbered] })
  assert.deepEqual(bgp.debugBgp('fe80::1', true), ['uplink'])
  assert.deepEqual(bgp.debugBgp('fe80::1%eth1', true), ['uplink'])
})

test("BgpDebugLog logs only the selected peer's messages until debugging is turned off", () => {
  const { bgp, lines } = createDebugLog()
  bgp.message('tor-a', 'sent', KEEPALIVE)
  bgp.debugBgp('10.0.0.1', true)
  bgp.message('tor-a', 'received', KEEPALIVE)
  bgp.message('tor-b', 'received', KEEPALIVE)
  bgp.debugBgp('10.0.0.1', false)
  bgp.message('tor-a', 'sent', KEEPALIVE)
  assert.deepEqual(lines, [
    { msg: 'messages of a BGP peer are logged', bgpPeer: 'tor-a' },
    { msg: 'BGP message received', bgpPeer: 'tor-a', details: { type: 'keepalive' } },
    { msg: 'messages of a BGP peer are no longer logged', bgpPeer: 'tor-a' },
  ])
})

/** Logs one message of peer tor-a and returns the `details` of its log line. */
function logMessage(
  ...[direction, message]: Parameters<BgpDebugLog['message']> extends [string, ...infer R] ? R : never
): Line {
  const { bgp, lines } = createDebugLog()
  bgp.debugBgp('tor-a', true)
  bgp.message('tor-a', direction, message)
  return asRecord(lines[1]?.['details'])
}

function makeUpdate(prefixes: number): UpdateMessage {
  const all = Array.from({ length: prefixes }, (_, at) => parseCidr(`10.0.${at}.0/24`) ?? assert.fail())
  const attributes = {
    origin: 'igp',
    asPath: [{ type: 'sequence', asns: [64_500] }],
    communities: [0xffff_0000],
  } as const
  const nextHops = [{ family: 'ipv4', bits: 0x0a00_0001n }] as const
  const reach = [{ family: 'ipv4', nextHops, prefixes: all } as const]
  return { type: 'update', reach, unreach: [], attributes, endOfRib: null, updateError: null }
}

test('BgpDebugLog decodes and logs a sent UPDATE', () => {
  const expected = {
    type: 'update',
    announced: ['10.0.0.0/24'],
    nextHops: ['10.0.0.1'],
    asPath: '64500',
    origin: 'igp',
    communities: ['graceful-shutdown'],
  }
  const modern = { ...INITIAL_CODEC_OPTIONS, fourOctetAs: true }
  assert.deepEqual(logMessage('sent', encodeBgpMessage(makeUpdate(1), modern)), expected)
  assert.deepEqual(
    logMessage('sent', encodeBgpMessage(makeUpdate(1), INITIAL_CODEC_OPTIONS)),
    expected,
    'with 2-octet AS numbers',
  )
})

test('BgpDebugLog lists the first 20 prefixes of a large UPDATE and counts the rest', () => {
  const { announced, announcedMore } = logMessage('received', makeUpdate(100))
  assert.ok(Array.isArray(announced))
  assert.deepEqual([announced.length, announcedMore], [20, 80])
})

const MESSAGE_CASES: readonly Readonly<{
  name: string
  message: Parameters<BgpDebugLog['message']>[2]
  expected: Line
}>[] = [
  {
    name: 'a withdrawal',
    message: {
      ...makeUpdate(0),
      reach: [],
      unreach: [{ family: 'ipv4', prefixes: [parseCidr('10.0.0.0/24') ?? assert.fail()] }],
    },
    expected: { type: 'update', withdrawn: ['10.0.0.0/24'] },
  },
  {
    name: 'an End-of-RIB marker',
    message: { ...makeUpdate(0), reach: [], endOfRib: 'ipv6' },
    expected: { type: 'update', endOfRib: 'ipv6' },
  },
  {
    name: 'the attribute error of an UPDATE',
    message: { ...makeUpdate(0), reach: [], updateError: { treatment: 'attributeDiscard', reason: 'odd' } },
    expected: { type: 'update', error: 'odd' },
  },
  {
    name: 'a NOTIFICATION',
    message: { type: 'notification', code: 6, subcode: 2, data: new Uint8Array(0), reason: 'bye' },
    expected: { type: 'notification', reason: 'Cease: administrative shutdown ("bye")' },
  },
  {
    name: 'a ROUTE-REFRESH',
    message: { type: 'routeRefresh', afi: 1, safi: 1, family: 'ipv4', subtype: 0 },
    expected: { type: 'routeRefresh', family: 'ipv4', afi: 1, safi: 1, subtype: 0 },
  },
  {
    name: 'a malformed message',
    message: { malformed: { code: 1, subcode: 2, data: new Uint8Array(0), reason: 'too short' } },
    expected: { type: 'malformed', reason: 'too short' },
  },
  {
    name: 'undecodable bytes as a malformed message',
    message: new Uint8Array(3),
    expected: { type: 'malformed', reason: 'invalid message length 3' },
  },
]
for (const { name, message, expected } of MESSAGE_CASES) {
  test(`the debug log of BGP messages records ${name}`, () =>
    assert.deepEqual(logMessage('received', message), expected))
}

test('BgpDebugLog logs the fields and capabilities of an OPEN', () => {
  const open = {
    type: 'open',
    asn: 64_500,
    holdSeconds: 90,
    routerId: 0x0a00_0001,
    capabilities: [{ type: 'routeRefresh' }],
  } as const
  const expected = { type: 'open', asn: 64_500, holdSeconds: 90, routerId: '10.0.0.1', capabilities: ['route refresh'] }
  assert.deepEqual(logMessage('received', open), expected)
})
