// SPDX-License-Identifier: Apache-2.0
/**
 * Sample state of a speaker with three BGP peers: one established, one that refuses connections, and one unnumbered.
 */
import assert from 'node:assert/strict'
import type { BfdSessionStatus } from '../../../../src/bfd/session-manager.ts'
import type { OpenMessage, PathAttributes } from '../../../../src/bgp/codec/message-types.ts'
import type { BgpPeerStatus } from '../../../../src/bgp/peer-config.ts'
import type { AdvertisedRoute, SuppressedRoute } from '../../../../src/bgp/rib.ts'
import type { BgpMessageCounts, BgpSessionStatus } from '../../../../src/bgp/session-status.ts'
import { parseCidr } from '../../../../src/net/prefix.ts'
import type { BgpPeerDisplayConfig, BgpPeerStats } from '../../../../src/speaker/bgp/peer-stats.ts'
import { mustParseIp } from '../must-parse-ip.ts'

/** Reference time of the sample data: 2026-01-02T00:00:00Z. */
export const NOW_MS = Date.UTC(2026, 0, 2)

const SENT_OPEN: OpenMessage = {
  type: 'open',
  asn: 23_456,
  holdSeconds: 90,
  routerId: 0x0a00_000b,
  capabilities: [
    { type: 'multiprotocol', family: 'ipv4' },
    { type: 'routeRefresh' },
    { type: 'fourOctetAs', asn: 4_200_000_000 },
  ],
}
const RECEIVED_OPEN: OpenMessage = {
  type: 'open',
  asn: 64_501,
  holdSeconds: 30,
  routerId: 0x0a00_0001,
  capabilities: [
    ...SENT_OPEN.capabilities.slice(0, 2),
    { type: 'hostname', host: 'tor', domain: 'example' },
    { type: 'unknown', code: 200, value: new Uint8Array(2) },
  ],
}

const NO_MESSAGES: BgpMessageCounts = { open: 0, update: 0, notification: 0, keepalive: 0, routeRefresh: 0 }
const UP: BgpSessionStatus = {
  state: 'Established',
  sinceMs: NOW_MS - 3_723_000,
  enabled: true,
  local: { address: '10.0.0.11', port: 40_000 },
  remote: { address: '10.0.0.1', port: 179 },
  isAccepted: false,
  sent: SENT_OPEN,
  received: RECEIVED_OPEN,
  peerAsn: 64_501,
  omittedCapabilities: [],
  missingCapabilities: [],
  families: ['ipv4'],
  holdMs: 30_000,
  keepaliveMs: 10_000,
  timersMs: { hold: 27_500.4, keepalive: 7500 },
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
  lastError: { reason: 'the hold timer expired', atMs: NOW_MS - 7_200_000 },
  lastDown: { reason: 'the hold timer expired', atMs: NOW_MS - 7_200_000 },
  attempts: 0,
  flaps: 0,
  stale: [],
}
const DOWN: BgpSessionStatus = {
  ...UP,
  state: 'Active',
  sinceMs: NOW_MS - 65_000,
  local: null,
  remote: null,
  received: null,
  peerAsn: null,
  families: [],
  holdMs: null,
  keepaliveMs: null,
  timersMs: { connectRetry: 4000 },
  counters: { sent: NO_MESSAGES, received: NO_MESSAGES, ups: 0, downs: 0, failures: 7, malformed: 0, updateErrors: 0 },
  lastError: { reason: 'cannot connect to fd00::2: connection refused', atMs: NOW_MS - 5000 },
  lastDown: null,
  attempts: 7,
}
const IDLE: BgpSessionStatus = { ...DOWN, state: 'Idle', enabled: false, lastError: null, attempts: 0, timersMs: {} }

const NO_SENT_ROUTES = { sent: 0, pending: 0, attributeSets: 0 }
const NO_RECEIVED_ROUTES = { announced: 0, withdrawn: 0 }
/** Sample BGP peer states, sorted by name as a speaker lists them. */
export const SAMPLE_PEERS: readonly BgpPeerStatus[] = [
  {
    name: 'tor-a',
    to: { address: '10.0.0.1', port: 179 },
    dialBlocker: null,
    session: UP,
    routes: { sent: 2, pending: 1, attributeSets: 2 },
    received: { announced: 5, withdrawn: 1 },
  },
  {
    name: 'tor-b',
    to: { address: 'fd00::2', port: 1790 },
    dialBlocker: null,
    session: DOWN,
    routes: NO_SENT_ROUTES,
    received: NO_RECEIVED_ROUTES,
  },
  {
    name: 'uplink',
    to: null,
    dialBlocker: { reason: 'noNeighbor', message: 'no router has been heard on eth1' },
    session: IDLE,
    routes: NO_SENT_ROUTES,
    received: NO_RECEIVED_ROUTES,
  },
]

const PEER_DEFAULTS: BgpPeerDisplayConfig & { password: string } = {
  address: null,
  interface: null,
  dynamicAddress: null,
  port: 179,
  vrf: null,
  remoteAs: 64_501,
  bfdProfile: null,
  passive: false,
  ebgpMultiHop: false,
  keepaliveMs: null,
  connectMs: null,
  password: 'hunter2',
}
const CONFIGURED = new Map<string, BgpPeerDisplayConfig>([
  ['tor-a', { ...PEER_DEFAULTS, address: mustParseIp('10.0.0.1'), bfdProfile: 'fast' }],
  [
    'tor-b',
    {
      ...PEER_DEFAULTS,
      address: mustParseIp('fd00::2'),
      port: 1790,
      vrf: 'red',
      remoteAs: 'external',
      keepaliveMs: 7000,
      connectMs: 5000,
    },
  ],
  ['uplink', { ...PEER_DEFAULTS, interface: 'eth1', remoteAs: 'external' }],
])

/** Sample state of the BFD session with the peer tor-a. */
export const SAMPLE_BFD_SESSION: BfdSessionStatus = {
  names: ['tor-a'],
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
  localDiscriminator: 7,
  remoteDiscriminator: 9,
  sinceMs: NOW_MS - 3_723_000,
  device: null,
  timers: { transmitMs: 50, receiveMs: 50, detectMult: 3, echoMs: null, passive: false, minTtl: 254 },
  remoteTimers: { transmitMs: 50, receiveMs: 50, detectMult: 3, echoMs: 0 },
  remoteControlPlaneIndependent: true,
  remoteDemand: false,
  echo: null,
  upEvents: 2,
  downEvents: 1,
  lastDown: { reason: 'the detection time has expired', atMs: NOW_MS - 7_200_000 },
  error: null,
  portMismatch: null,
  counters: { controlIn: 100, controlOut: 101, echoIn: 3, echoOut: 4, looped: 5 },
}

const ATTRIBUTES: PathAttributes = {
  origin: 'igp',
  asPath: [{ type: 'sequence', asns: [4_200_000_000, 4_200_000_000] }],
  med: 50,
  communities: [0xffff_0000, 0xfde8_0064],
  largeCommunities: ['64500:1:2'],
}
const SENT: readonly AdvertisedRoute[] = [
  buildSentRoute('192.0.2.1/32', ATTRIBUTES),
  buildSentRoute('192.0.2.128/25', { origin: 'igp', asPath: [], localPref: 200 }),
]
const SUPPRESSED: readonly SuppressedRoute[] = [
  { prefix: mustParseCidr('2001:db8::1/128'), reason: 'familyNotNegotiated' },
]

export const SAMPLE_PEER_STATS: BgpPeerStats = {
  node: 'iris1',
  peers: () => SAMPLE_PEERS,
  configured: (name) => CONFIGURED.get(name),
  sent: (name) => (name === 'tor-a' ? SENT : []),
  suppressed: (name) => (name === 'tor-a' ? SUPPRESSED : []),
  bfd: () => [SAMPLE_BFD_SESSION],
  bfdDropped: () => ({ authentication: 2 }),
}

function buildSentRoute(text: string, attributes: PathAttributes): AdvertisedRoute {
  const nextHops = [mustParseIp('10.0.0.11')]
  return { prefix: mustParseCidr(text), outgoing: { key: '', family: 'ipv4', attributes, nextHops } }
}

function mustParseCidr(text: string): ReturnType<typeof parseCidr> & {} {
  return parseCidr(text) ?? assert.fail(text)
}
