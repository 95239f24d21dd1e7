// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SAMPLE_PEER_STATS } from '../../../test/framework/builders/speaker/bgp-peers-fixture.ts'
import { formatCapability, formatCommunity } from '../../bgp/format.ts'
import { getNestedField, getNestedList } from '../../lib/unstructured.ts'
import { streamJsonObject } from '../../server/admin-endpoints.ts'
import { buildPeersResponse } from './peers-response.ts'

const text = [...streamJsonObject(buildPeersResponse(SAMPLE_PEER_STATS))].join('')
const response: unknown = JSON.parse(text)
const [up, down, idle] = getNestedList(response, 'peers')

test('buildPeersResponse includes all fields of an established session', () => {
  assert.deepEqual(up, {
    name: 'tor-a',
    address: '10.0.0.1',
    interface: null,
    port: 179,
    vrf: null,
    expectedAsn: 64_501,
    passive: false,
    multihop: false,
    bfdProfile: 'fast',
    keepaliveTimeMs: null,
    connectTimeMs: null,
    state: 'Established',
    since: '2026-01-01T22:57:57.000Z',
    enabled: true,
    dialBlocker: null,
    conflict: null,
    local: { address: '10.0.0.11', port: 40_000 },
    remote: { address: '10.0.0.1', port: 179 },
    initiatedBy: 'us',
    localAsn: 4_200_000_000,
    peerAsn: 64_501,
    routerId: '10.0.0.11',
    peerRouterId: '10.0.0.1',
    families: ['ipv4'],
    staleFamilies: [],
    timers: {
      offeredHoldMs: 90_000,
      peerHoldMs: 30_000,
      holdMs: 30_000,
      keepaliveMs: 10_000,
      leftMs: { hold: 27_500, keepalive: 7500 },
    },
    limits: '',
    capabilities: {
      omitted: [],
      missing: [],
      sent: ['multiprotocol ipv4 unicast', 'route refresh', '4-octet AS 4200000000'],
      received: ['multiprotocol ipv4 unicast', 'route refresh', 'hostname tor.example', 'unknown 200'],
    },
    lastError: { reason: 'the hold timer expired', at: '2026-01-01T22:00:00.000Z' },
    lastDown: { reason: 'the hold timer expired', at: '2026-01-01T22:00:00.000Z' },
    attempts: 0,
    flaps: 0,
    waitingBytes: 0,
    counters: {
      sent: { open: 2, update: 3, notification: 1, keepalive: 40, routeRefresh: 0 },
      received: { open: 1, update: 1, notification: 0, keepalive: 41, routeRefresh: 1 },
      ups: 2,
      downs: 1,
      failures: 4,
      malformed: 1,
      updateErrors: 2,
    },
    routes: { sent: 2, pending: 1, attributeSets: 2 },
    received: { announced: 5, withdrawn: 1 },
    bfd: {
      address: '10.0.0.1',
      local: '10.0.0.11',
      link: null,
      profile: 'fast',
      state: 'Up',
      diag: 'none',
      remoteState: 'Up',
      remoteDiag: 'none',
      intervalMs: 50,
      detectMs: 150,
      device: null,
      timers: { transmitMs: 50, receiveMs: 50, detectMult: 3, echoMs: null, passive: false, minTtl: 254 },
      remoteTimers: { transmitMs: 50, receiveMs: 50, detectMult: 3, echoMs: 0 },
      remoteControlPlaneIndependent: true,
      remoteDemand: false,
      echo: null,
      lastDown: { reason: 'the detection time has expired', at: '2026-01-01T22:00:00.000Z' },
      error: null,
      portMismatch: null,
      since: '2026-01-01T22:57:57.000Z',
      localDiscriminator: 7,
      remoteDiscriminator: 9,
      upEvents: 2,
      downEvents: 1,
      counters: { controlIn: 100, controlOut: 101, echoIn: 3, echoOut: 4, looped: 5 },
    },
  })
})

test('buildPeersResponse reports null fields and the blocking reason for sessions that are down', () => {
  const fields = ['state', 'peerAsn', 'remote', 'initiatedBy', 'attempts', 'bfd', 'vrf', 'expectedAsn']
  assert.deepEqual(
    fields.map((field) => getNestedField(down, field)),
    ['Active', null, null, null, 7, null, 'red', 'external'],
  )
  assert.equal(getNestedField(down, 'capabilities', 'received'), null)
  assert.deepEqual(getNestedField(idle, 'dialBlocker'), {
    reason: 'noNeighbor',
    message: 'no router has been heard on eth1',
  })
  assert.deepEqual([getNestedField(idle, 'address'), getNestedField(idle, 'interface')], [null, 'eth1'])
})

test('buildPeersResponse lists sent routes with their path attributes', () => {
  const nextHops = ['10.0.0.11']
  const common = { peer: 'tor-a', nextHops, origin: 'igp' }
  assert.deepEqual(getNestedList(response, 'routes'), [
    {
      ...common,
      prefix: '192.0.2.1/32',
      asPath: '4200000000 4200000000',
      med: 50,
      localPref: null,
      communities: ['graceful-shutdown', '65000:100'],
      largeCommunities: ['64500:1:2'],
    },
    {
      ...common,
      prefix: '192.0.2.128/25',
      asPath: '',
      med: null,
      localPref: 200,
      communities: [],
      largeCommunities: [],
    },
  ])
})

test('buildPeersResponse lists suppressed routes with their reason', () => {
  assert.deepEqual(getNestedList(response, 'suppressedRoutes'), [
    { peer: 'tor-a', prefix: '2001:db8::1/128', reason: 'familyNotNegotiated' },
  ])
})

test('buildPeersResponse reports dropped BFD packets by reason, and omits the field without BFD', () => {
  assert.deepEqual(getNestedField(response, 'bfdDropped'), { authentication: 2 })
  const { bfdDropped: _, ...stats } = SAMPLE_PEER_STATS
  assert.equal(Object.hasOwn(buildPeersResponse(stats), 'bfdDropped'), false)
})

test("buildPeersResponse never includes a BGPPeer's password", () => {
  assert.equal(getNestedField(SAMPLE_PEER_STATS.configured('tor-a'), 'password'), 'hunter2')
  assert.doesNotMatch(text, /hunter2|password/i)
})

test('buildPeersResponse streams 10,000 routes in small chunks', () => {
  const [route] = SAMPLE_PEER_STATS.sent('tor-a')
  const sent = (name: string) => (name === 'tor-a' && route ? Array.from({ length: 10_000 }, () => route) : [])
  const pieces = [...streamJsonObject(buildPeersResponse({ ...SAMPLE_PEER_STATS, sent }))]
  assert.ok(pieces.length > 10_000)
  assert.ok(Math.max(...pieces.map(({ length }) => length)) < 4096)
})

const CAPABILITIES = [
  { capability: { type: 'otherFamily', afi: 25, safi: 70 }, expected: 'multiprotocol AFI 25 SAFI 70' },
  { capability: { type: 'enhancedRouteRefresh' }, expected: 'enhanced route refresh' },
  { capability: { type: 'extendedNextHop', family: 'ipv4' }, expected: 'extended next hop ipv4' },
  { capability: { type: 'extendedMessage' }, expected: 'extended message' },
  { capability: { type: 'softwareVersion', version: 'x/1' }, expected: 'software version x/1' },
  {
    capability: {
      type: 'gracefulRestart',
      restarting: true,
      notification: true,
      restartSeconds: 120,
      families: [{ family: 'ipv6', preserved: true }],
    },
    expected: 'graceful restart (120 s, ipv6 preserved, restarting, over notifications)',
  },
  {
    capability: { type: 'gracefulRestart', restarting: false, notification: false, restartSeconds: 0, families: [] },
    expected: 'graceful restart (as helper)',
  },
] as const
for (const { capability, expected } of CAPABILITIES) {
  test(`the speaker's list of BGP peers formats a capability as "${expected}"`, () =>
    assert.equal(formatCapability(capability), expected))
}

const COMMUNITIES: readonly Readonly<{ value: number; expected: string }>[] = [
  { value: 0xffff_ff01, expected: 'no-export' },
  { value: 0xffff_ff02, expected: 'no-advertise' },
  { value: 0xffff_029a, expected: 'blackhole' },
  { value: 0xffff_1234, expected: '65535:4660' },
  { value: 0x0000_ff01, expected: '0:65281' },
]
for (const { value, expected } of COMMUNITIES) {
  test(`a BGP community is formatted as "${expected}"`, () => assert.equal(formatCommunity(value), expected))
}
