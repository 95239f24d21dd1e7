// SPDX-License-Identifier: Apache-2.0
/** Tests the output parsers against captured FRR, BIRD, GoBGP and ExaBGP output for the same route. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseBirdLog, parseBirdRoutes, parseBirdSession } from './bird-output.ts'
import { replayExabgpEvents } from './exabgp-output.ts'
import { parseFrrRoutes, parseFrrSession } from './frr-output.ts'
import { parseGobgpRoutes, parseGobgpSession } from './gobgp-output.ts'
import { NO_SESSION, type ReceivedRoute } from './router.ts'

const PEER = '192.168.1.2'
const EXPECTED_ROUTE: ReceivedRoute = {
  prefix: 'fd11::/64',
  nextHops: ['fd00::2'],
  asPath: [4_200_000_002, 77],
  origin: 'igp',
  med: 5,
  localPref: 100,
  communities: ['64500:7', '65535:0'],
  largeCommunities: ['1:2:3'],
  peer: PEER,
  stale: false,
}

const FRR = `{
 "vrfId": 0,
 "routes": { "fd11::/64": [{"prefix":"fd11::/64","version":1},{"aspath":{"string":"4200000002 77","segments":[{"type":"as-sequence","list":[4200000002,77]}],"length":2},"origin":"IGP","metric":5,"locPrf":100,"valid":true,"version":1,"stale":true,"community":{"string":"64500:7 graceful-shutdown","list":["64500:7","gracefulShutdown"]},"largeCommunity":{"string":"1:2:3","list":["1:2:3"]},"nexthops":[{"ip":"fd00::2","afi":"ipv6","scope":"global","metric":0,"accessible":true,"used":true}],"peer":{"peerId":"192.168.1.2","routerId":"2.2.2.2","type":"external"}}]
 }  }`

const BIRD = `BIRD 2.0.12 ready.
Table master6:
fd11::/64            unicast [n0 20:17:15.987 from 192.168.1.2] * (100) [AS77i]
\tvia fd00::2 on eth0
\tType: BGP univ
\tBGP.origin: IGP
\tBGP.as_path: 4200000002 77
\tBGP.next_hop: fd00::2
\tBGP.med: 5
\tBGP.local_pref: 100
\tBGP.community: (64500,7) (65535,0)
\tBGP.large_community: (1, 2, 3)
                     unreachable [n1 20:17:15.987] (100) [i]
\tType: BGP univ
\tBGP.origin: IGP
\tBGP.as_path: 
\tBGP.next_hop: fd00::3 fe80::3
\tBGP.local_pref: 50
`

const GOBGP =
  '{"fd11::/64":[{"nlri":{"prefix":"fd11::/64"},"age":1795292174,"best":false,"attrs":[{"type":1,"value":0},' +
  '{"type":2,"as_paths":[{"segment_type":2,"num":2,"asns":[4200000002,77]}]},{"type":4,"metric":5},{"type":5,"value":100},' +
  '{"type":8,"communities":[4227072007,4294901760]},{"type":32,"value":[{"ASN":1,"LocalData1":2,"LocalData2":3}]},' +
  '{"type":14,"nexthop":"fd00::2","afi":2,"safi":1,"value":[{"prefix":"fd11::/64"}]}],"stale":false,"neighbor-ip":"192.168.1.2"}]}'

const NEIGHBOR_JSON =
  '"neighbor": { "address": { "local": "192.168.1.3", "peer": "192.168.1.2" }, "asn": { "local": 65003 }'
const UPDATE = `{ "exabgp": "4.0.1", "type": "update", ${NEIGHBOR_JSON}, "direction": "receive", "message": { "update": { "attribute": { "origin": "igp", "as-path": [ 4200000002, 77 ], "confederation-path": [], "med": 5, "local-preference": 100, "community": [ [ 64500, 7 ], [ 65535, 0 ] ], "large-community": [ [ 1, 2 , 3 ] ] }, "announce": { "ipv6 unicast": { "fd00::2": [ { "nlri": "fd11::/64" } ], "fe80::2": [ { "nlri": "fd11::/64" } ] } } } } } }\n`
const WITHDRAW = `{ "exabgp": "4.0.1", "type": "update", ${NEIGHBOR_JSON}, "direction": "receive", "message": { "update": { "withdraw": { "ipv6 unicast": [ { "nlri": "fd11::/64" } ] } } } } }\n`
const END = `{ "exabgp": "4.0.1", "type": "update", ${NEIGHBOR_JSON}, "direction": "receive", "message": { "eor": { "afi" : "ipv6", "safi" : "unicast" } } } }\n`
const formatStateEvent = (name: string): string =>
  `{ "exabgp": "4.0.1", "type": "state", ${NEIGHBOR_JSON} , "state": "${name}" } }\n`

const formatBirdLogLine = (text: string): string => `2026-11-21 20:17:08.655 <TRACE> n0: ${text}\n`
const formatGobgpNeighbor = (sessionState: number): string =>
  `{"state":{"session_state":${sessionState},"messages":{"received":{"update":3}}},"timers":{"state":{"uptime":{"seconds":1795292174}}},"afi_safis":[{"config":{"family":{"afi":2,"safi":1}},"mp_graceful_restart":{"state":{"end_of_rib_received":true}}}]}`

test('parseFrrRoutes parses all path attributes, including well-known community names', () => {
  assert.deepEqual(parseFrrRoutes(FRR), [{ ...EXPECTED_ROUTE, stale: true }])
  assert.deepEqual(parseFrrRoutes('{}'), [], 'bgpd without a table has no routes')
})

test('parseBirdRoutes parses two paths for one prefix and ignores protocols that are not neighbors', () => {
  const both = parseBirdRoutes(
    BIRD,
    new Map([
      ['n0', PEER],
      ['n1', 'fd00::3'],
    ]),
  )
  const second = { asPath: [], med: null, localPref: 50, communities: [], largeCommunities: [], peer: 'fd00::3' }
  assert.deepEqual(both, [EXPECTED_ROUTE, { ...EXPECTED_ROUTE, ...second, nextHops: ['fd00::3', 'fe80::3'] }])
  assert.deepEqual(parseBirdRoutes(BIRD, new Map()), [])
})

test('parseGobgpRoutes parses all path attributes and the plain-text output for an empty table', () => {
  assert.deepEqual(parseGobgpRoutes(GOBGP, PEER), [EXPECTED_ROUTE])
  assert.deepEqual(parseGobgpRoutes('Network not in table\n', PEER), [])
})

test('replayExabgpEvents rebuilds the routing table from update, withdraw and state events', () => {
  const two = { ...EXPECTED_ROUTE, nextHops: ['fd00::2', 'fe80::2'] }
  assert.deepEqual(replayExabgpEvents(formatStateEvent('up') + UPDATE).routes, [two])
  assert.deepEqual(replayExabgpEvents(formatStateEvent('up') + UPDATE + WITHDRAW).routes, [])
  assert.deepEqual(replayExabgpEvents(formatStateEvent('up') + UPDATE + formatStateEvent('down')).routes, [])
  assert.deepEqual(
    replayExabgpEvents(formatStateEvent('up') + UPDATE.slice(0, -9)).routes,
    [],
    'an incomplete last line is ignored',
  )
})

test('the router output parsers report established, re-established and missing sessions with End-of-RIB', () => {
  const exabgpSession = replayExabgpEvents(
    formatStateEvent('up') + formatStateEvent('down') + formatStateEvent('up') + UPDATE + END,
  ).sessions.get(PEER)
  assert.deepEqual(exabgpSession, { isUp: true, state: 'up', upSince: 'session 2', endOfRib: ['ipv6'], updates: 2 })

  const frr = `{"${PEER}":{"bgpState":"Established","connectionsEstablished":2,"gracefulRestartInfo":{"endOfRibRecv":{"ipv6Unicast":true}},"messageStats":{"updatesRecv":3}}}`
  const up = { isUp: true, state: 'Established', upSince: 'session 2', endOfRib: ['ipv6'], updates: 3 }
  assert.deepEqual(parseFrrSession(frr, PEER), up)
  assert.deepEqual(parseFrrSession(frr, '192.168.1.9'), NO_SESSION)

  const log = [formatBirdLogLine('BGP session established').repeat(2), formatBirdLogLine('Got END-OF-RIB')].join('')
  assert.deepEqual(parseBirdLog(log, 'n0'), { establishedCount: 2, lines: ['Got END-OF-RIB'] })
  const birdOutput =
    '  BGP state:          Established\n      Import updates:              2  0\n      Import withdraws:   1  0\n'
  assert.deepEqual(parseBirdSession(birdOutput, { establishedCount: 2, endOfRib: ['ipv6'] }), up)
  assert.deepEqual(parseBirdSession('n0 not known\n', { establishedCount: 0, endOfRib: [] }), NO_SESSION)

  assert.deepEqual(parseGobgpSession(formatGobgpNeighbor(6)), { ...up, state: 'established', upSince: '1795292174' })
  assert.deepEqual(parseGobgpSession(formatGobgpNeighbor(3)), {
    ...up,
    isUp: false,
    state: 'active',
    upSince: '',
    endOfRib: [],
  })
})
