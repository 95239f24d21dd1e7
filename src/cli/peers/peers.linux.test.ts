// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the rendering of the `peers` response, and `metallb peers` as a subprocess that queries a speaker's admin
 * socket.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { NOW_MS, SAMPLE_PEER_STATS } from '../../../test/framework/builders/speaker/bgp-peers-fixture.ts'
import { createLog } from '../../lib/log.ts'
import { MetricRegistry } from '../../lib/metric-registry.ts'
import { asRecord, getNestedList } from '../../lib/unstructured.ts'
import { type AdminApiHandlers, streamJsonObject } from '../../server/admin-endpoints.ts'
import { openAdminSocket } from '../../server/admin-socket-server.ts'
import { createLocalAdminHandler } from '../../server/metrics-and-admin-handlers.ts'
import { buildPeersResponse } from '../../speaker/bgp/peers-response.ts'
import { filterResponseByPeer, formatUnknownPeerError } from './daemon-response.ts'
import { formatUptime, formatUptimeSince } from './format-duration.ts'
import { renderPeerDetails } from './render-peer.ts'
import { renderPeersTable } from './render-table.ts'

const RESPONSE: unknown = JSON.parse([...streamJsonObject(buildPeersResponse(SAMPLE_PEER_STATS))].join(''))

test('renderPeersTable and renderPeerDetails say that the uplink of a local peer is not checked', () => {
  const stats = { ...SAMPLE_PEER_STATS, isLocal: () => true }
  const response: unknown = JSON.parse([...streamJsonObject(buildPeersResponse(stats))].join(''))
  for (const render of [renderPeersTable, renderPeerDetails]) {
    assert.equal(render(response, NOW_MS).match(/its sessions with the routers are not checked/g)?.length, 1)
  }
  assert.match(renderPeersTable(response, NOW_MS), /: the peer is a BGP daemon on the node itself, .* not checked\.$/m)
})

test('renderPeersTable lists all peers and the number of suppressed routes', () => {
  assert.equal(
    renderPeersTable(RESPONSE, NOW_MS),
    `BGP PEERS OF iris1
  PEER    ADDRESS                    AS        STATE        AGE     ROUTES  BFD  LAST ERROR
  tor-a   10.0.0.1                   64501     Established  62 min  2       Up
  tor-b   [fd00::2]:1790 in VRF red  external  Active       65 s    -            cannot connect to fd00::2: connection refused
  uplink  eth1                       external  noNeighbor   65 s    -            no router has been heard on eth1

1 route is suppressed; run "metallb peers NAME" for details.
`,
  )
})

/**
 * Test cases for a lost session that does not recover: name, peer fields, the end of the table row, and the expected
 * detail view.
 */
const LOST_SESSION_CASES: readonly Readonly<{ name: string; fields: object; rowSuffix: string; details: RegExp }>[] = [
  {
    name: 'reconnecting fails',
    fields: {},
    rowSuffix: 'maximum number of prefixes reached; now: cannot connect to fd00::2: connection refused',
    details: /session lost +maximum number of prefixes reached \(65 s ago\)\n +last error +cannot connect/,
  },
  {
    name: 'reconnecting is blocked by BFD',
    fields: { dialBlocker: { reason: 'waitsForBfd', message: 'BFD is not up yet' } },
    rowSuffix: 'maximum number of prefixes reached; now: BFD is not up yet',
    details: /blocked by +BFD is not up yet/,
  },
  {
    name: 'no reconnect has been attempted yet',
    fields: { lastError: { reason: 'maximum number of prefixes reached', at: '2026-01-01T23:58:55.000Z' } },
    rowSuffix: 'maximum number of prefixes reached',
    details: /(?<!session lost.*\n)  last error +maximum number of prefixes reached/,
  },
]
for (const { name, fields, rowSuffix, details } of LOST_SESSION_CASES) {
  test(`metallb peers keeps showing why a session was lost when ${name}`, () => {
    const at = new Date(NOW_MS - 65_000).toISOString()
    const lastDown = { reason: 'maximum number of prefixes reached', at }
    const response = { peers: [{ ...asRecord(getNestedList(RESPONSE, 'peers')[1]), lastDown, ...fields }] }
    assert.ok(renderPeersTable(response, NOW_MS).endsWith(` ${rowSuffix}\n\n`))
    assert.match(renderPeerDetails(response, NOW_MS), details)
  })
}

test('renderPeerDetails shows an established session with its timers, counters, BFD state and routes', () => {
  assert.equal(
    renderPeerDetails(filterResponseByPeer(RESPONSE, 'tor-a'), NOW_MS),
    `BGP PEER tor-a
  address     10.0.0.1
  AS          64501, local 4200000000
  state       Established for 62 min
  connection  10.0.0.11:40000 to 10.0.0.1:179, initiated by us
  router ID   10.0.0.1, local 10.0.0.11
  families    ipv4
  last error  the hold timer expired (2 h ago)
  routes      2 sent, 1 pending
  received    5 routes, 1 withdrawals (all ignored)
  timers      hold 30 s, keepalive 10 s
  hold time   local 90 s, remote 30 s
  remaining   hold 27.5 s, keepalive 7.5 s

CAPABILITIES
  sent      multiprotocol ipv4 unicast, route refresh, 4-octet AS 4200000000
  received  multiprotocol ipv4 unicast, route refresh, hostname tor.example, unknown 200

MESSAGES
                 SENT  RECEIVED
  OPEN           2     1
  UPDATE         3     1
  NOTIFICATION   1     0
  KEEPALIVE      40    41
  ROUTE-REFRESH  0     1
  malformed            1
  UPDATE errors        2

BFD
  profile       fast
  state         Up for 62 min
  remote state  Up
  intervals     transmit every 50 ms, detection time 150 ms
  control       101 packets sent, 100 received
  echo          4 packets sent, 3 received
  last down     the detection time has expired (2 h ago)
  transitions   2 up, 1 down

ROUTES SENT
  PREFIX          NEXT HOP   AS PATH                MED  LOCALPREF  COMMUNITIES
  192.0.2.1/32    10.0.0.11  4200000000 4200000000  50              graceful-shutdown, 65000:100, 64500:1:2
  192.0.2.128/25  10.0.0.11                              200

ROUTES SUPPRESSED
  PREFIX           REASON
  2001:db8::1/128  the peer did not negotiate this address family (familyNotNegotiated)

`,
  )
})

test('renderPeerDetails shows why a peer is not connected', () => {
  const text = renderPeerDetails(filterResponseByPeer(RESPONSE, 'uplink'), NOW_MS)
  assert.match(text, /^ {2}blocked by {2}no router has been heard on eth1 \(noNeighbor\)$/m)
  assert.match(text, /^ROUTES SENT\n {2}none$/m)
  assert.match(
    renderPeerDetails(filterResponseByPeer(RESPONSE, 'tor-b'), NOW_MS),
    /^ {2}attempts +7 consecutive failures$/m,
  )
})

test('metallb peers tolerates missing or malformed fields in the response and escapes control characters', () => {
  assert.match(renderPeersTable({}, NOW_MS), /^BGP PEERS OF THIS NODE\n {2}none\n/)
  const malformed = { peers: [{ name: 'a\u001b[2J', state: 7 }, null, 'text'], routes: 'none' }
  assert.doesNotMatch(renderPeersTable(malformed, NOW_MS), /(?!\n)\p{Cc}/u)
  const details = filterResponseByPeer(malformed, 'a\u001b[2J')
  assert.ok(details)
  assert.doesNotMatch(renderPeerDetails(details, NOW_MS), /(?!\n)\p{Cc}|undefined|NaN/u)
})

const UNKNOWN: readonly Readonly<{ name: string; response: unknown; expected: string }>[] = [
  { name: 'tor-c', response: RESPONSE, expected: 'BGP peer "tor-c" not found on this node; did you mean tor-a?' },
  {
    name: 'leaf',
    response: RESPONSE,
    expected: 'BGP peer "leaf" not found on this node; available peers: tor-a, tor-b, uplink',
  },
  {
    name: 'leaf',
    response: { peers: [] },
    expected: 'BGP peer "leaf" not found on this node: no BGPPeer selects this node',
  },
]
for (const { name, response, expected } of UNKNOWN) {
  test(`the error of metallb peers for an unknown peer reads: ${expected}`, () =>
    assert.equal(formatUnknownPeerError(response, name), expected))
}

const ELAPSED: readonly Readonly<{ durationMs: number; expected: string }>[] = [
  { durationMs: 0, expected: '00:00:00' },
  { durationMs: -5, expected: '00:00:00' },
  { durationMs: 86_399_999, expected: '23:59:59' },
  { durationMs: 86_400_000, expected: '1d00h00m' },
  { durationMs: 604_799_000, expected: '6d23h59m' },
  { durationMs: 604_800_000, expected: '1w0d00h' },
  { durationMs: Number.NaN, expected: '' },
]
for (const { durationMs, expected } of ELAPSED) {
  test(`formatUptime formats ${durationMs} ms as ${JSON.stringify(expected)}`, () =>
    assert.equal(formatUptime(durationMs), expected))
}
test('formatUptimeSince returns an empty string for an invalid timestamp', () =>
  assert.equal(formatUptimeSince('', NOW_MS), ''))

const METALLB = join(import.meta.dirname, '../../../bin/metallb')
const returnEmpty = () => ({})
const HANDLERS: AdminApiHandlers = {
  state: returnEmpty,
  plan: returnEmpty,
  peers: () => buildPeersResponse(SAMPLE_PEER_STATS),
  members: returnEmpty,
  history: returnEmpty,
}

/**
 * Runs `metallb peers` against an admin socket in a temporary directory. If `documents` is null, the speaker is still
 * starting.
 */
async function runPeersCommand(args: readonly string[], documents: AdminApiHandlers | null = HANDLERS) {
  const runDir = mkdtempSync(join(tmpdir(), 'metallb-peers-'))
  after(() => rmSync(runDir, { recursive: true }))
  const socketOptions = { component: 'speaker', directory: { usable: true, path: runDir } } as const
  const readable = { metrics: new MetricRegistry(), adminHandlers: () => documents }
  const socket = await openAdminSocket(socketOptions, createLocalAdminHandler(readable), createLog('none'))
  const { promise, resolve } = Promise.withResolvers<{ status: unknown; stdout: string; stderr: string }>()
  execFile(METALLB, ['peers', ...args, '--run-dir', runDir], (error, stdout, stderr) =>
    resolve({ status: error?.code ?? 0, stdout, stderr }),
  )
  const result = await promise
  await socket?.close()
  return result
}

test('metallb peers prints the peer table and exits with 0', async () => {
  const { status, stdout, stderr } = await runPeersCommand([])
  assert.deepEqual([status, stderr], [0, ''])
  assert.match(stdout, /^BGP PEERS OF iris1\n/)
})

test("metallb peers -o json prints the speaker's response, filtered to one peer if a name is given", async () => {
  assert.deepEqual(JSON.parse((await runPeersCommand(['-o', 'json'])).stdout), RESPONSE)
  const one: unknown = JSON.parse((await runPeersCommand(['tor-b', '-o', 'json'])).stdout)
  assert.deepEqual(one, filterResponseByPeer(RESPONSE, 'tor-b'))
})

const FAILURES: readonly Readonly<{
  name: string
  args: readonly string[]
  documents: AdminApiHandlers | null
  expected: number
  expectedError: RegExp
}>[] = [
  {
    name: 'an unknown peer',
    args: ['tor-c'],
    documents: HANDLERS,
    expected: 1,
    expectedError: /^error: BGP peer "tor-c" not found on this node; did you/,
  },
  {
    name: 'a speaker that is still starting',
    args: [],
    documents: null,
    expected: 2,
    expectedError: /^error: the speaker responded: the daemon is still starting/,
  },
  {
    name: 'an unknown output format',
    args: ['-o', 'xml'],
    documents: HANDLERS,
    expected: 2,
    expectedError: /Expected one of: table, wide, json/,
  },
]
for (const { name, args, documents, expected, expectedError } of FAILURES) {
  test(`metallb peers exits with ${expected} and writes only to stderr for ${name}`, async () => {
    const { status, stdout, stderr } = await runPeersCommand(args, documents)
    assert.deepEqual([status, stdout], [expected, ''])
    assert.match(stderr, expectedError)
  })
}

test('filterResponseByPeer keeps unknown fields and their order, and skips invalid items', () => {
  const [peer, route] = [
    { future: 1, name: 'a' },
    { future: 2, peer: 'a' },
  ]
  const response = { future: 3, routes: [null, { peer: 'b' }, route], peers: [7, peer] }
  assert.equal(
    JSON.stringify(filterResponseByPeer(response, 'a')),
    JSON.stringify({ future: 3, routes: [route], peers: [peer], bfd: [], suppressedRoutes: [] }),
  )
})
