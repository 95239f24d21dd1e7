// SPDX-License-Identifier: Apache-2.0
/** Tests vtysh command parsing and output, and `metallb vtysh` as a subprocess against a daemon's admin socket. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { NOW_MS, SAMPLE_PEER_STATS } from '../../../test/framework/builders/speaker/bgp-peers-fixture.ts'
import { createLog } from '../../lib/log.ts'
import { MetricRegistry } from '../../lib/metric-registry.ts'
import { asRecord, getNestedField, getNestedList } from '../../lib/unstructured.ts'
import { type AdminApiHandlers, streamJsonObject } from '../../server/admin-endpoints.ts'
import { openAdminSocket } from '../../server/admin-socket-server.ts'
import { createLocalAdminHandler } from '../../server/metrics-and-admin-handlers.ts'
import { buildPeersResponse } from '../../speaker/bgp/peers-response.ts'
import { renderShowCommand } from './main.ts'
import { parseVtyshCommand, type VtyshCommand } from './parse-command.ts'

const RESPONSE: unknown = JSON.parse([...streamJsonObject(buildPeersResponse(SAMPLE_PEER_STATS))].join(''))

const PARSE_CASES: readonly Readonly<{ text: string; expected: VtyshCommand | null }>[] = [
  { text: 'show bgp summary', expected: { what: 'summary', family: null, unicast: false, json: false } },
  { text: '  SHOW  bgp   Summary json ', expected: { what: 'summary', family: null, unicast: false, json: true } },
  { text: 'show ip bgp summary', expected: { what: 'summary', family: 'ipv4', unicast: false, json: false } },
  {
    text: 'show bgp ipv6 unicast summary json',
    expected: { what: 'summary', family: 'ipv6', unicast: true, json: true },
  },
  { text: 'show ip bgp', expected: { what: 'routes', family: 'ipv4', json: false } },
  { text: 'show bgp', expected: { what: 'routes', family: null, json: false } },
  { text: 'show bgp ipv6 json', expected: { what: 'routes', family: 'ipv6', json: true } },
  { text: 'show bgp neighbors', expected: { what: 'neighbors', neighbor: null, json: false } },
  { text: 'show bgp neighbors json', expected: { what: 'neighbors', neighbor: null, json: true } },
  { text: 'show ip bgp neighbors 10.0.0.1', expected: { what: 'neighbors', neighbor: '10.0.0.1', json: false } },
  {
    text: 'show bgp neighbor Eth1 advertised-routes json',
    expected: { what: 'advertised', neighbor: 'Eth1', family: null, json: true },
  },
  { text: 'show bfd peers', expected: { what: 'bfd', json: false } },
  { text: 'show bfd peers json', expected: { what: 'bfd', json: true } },
  { text: 'show bfd peers Counters', expected: { what: 'bfdCounters', json: false } },
  { text: 'debug bgp neighbor 10.0.0.1', expected: { what: 'debug', neighbor: '10.0.0.1', on: true } },
  { text: 'no debug bgp neighbor Eth1', expected: { what: 'debug', neighbor: 'Eth1', on: false } },
  { text: '', expected: null },
  { text: 'json', expected: null },
  { text: 'show', expected: null },
  { text: 'show json', expected: null },
  { text: 'show version', expected: null },
  { text: 'show bgp summary please', expected: null },
  { text: 'show bgp neighbors a received-routes', expected: null },
  { text: 'show bfd peers brief', expected: null },
  { text: 'show bfd peers counters brief', expected: null },
  { text: 'show ip route', expected: null },
  { text: 'debug bgp neighbor', expected: null },
  { text: 'debug bgp updates', expected: null },
  { text: 'no bgp neighbor 10.0.0.1', expected: null },
  { text: 'debug bgp neighbor a b', expected: null },
  { text: 'configure terminal', expected: null },
]
for (const { text, expected } of PARSE_CASES) {
  test(`parseVtyshCommand parses ${JSON.stringify(text)} as ${expected === null ? 'unsupported' : expected.what}`, () => {
    assert.deepEqual(parseVtyshCommand(text), expected)
  })
}

/** Returns the output of a vtysh `show` command for the given `peers` response. */
function renderCommand(text: string, response: unknown = RESPONSE): string {
  const request = parseVtyshCommand(text)
  assert.ok(request !== null && request.what !== 'debug')
  return renderShowCommand(request, response, NOW_MS)
}

function renderCommandJson(text: string, response: unknown = RESPONSE): unknown {
  return JSON.parse(renderCommand(`${text} json`, response))
}

test('vtysh "show bgp summary" prints one line per neighbor', () => {
  assert.equal(
    renderCommand('show bgp summary'),
    `node iris1, router identifier 10.0.0.11, local AS 4200000000

Neighbor  V  AS        MsgRcvd  MsgSent  Up/Down   State/PfxRcd  PfxSnt  Peer
10.0.0.1  4  64501     44       46       01:02:03  0             2       tor-a
fd00::2   4  external  0        0        never     Active        0       tor-b
eth1      4  external  0        0        never     noNeighbor    0       uplink

3 neighbors, 1 established
`,
  )
})

test('vtysh "show bgp summary" reports that there are no neighbors', () => {
  assert.equal(renderCommand('show bgp summary', { peers: [] }), 'no BGP neighbors: no BGPPeer selects this node\n')
  assert.deepEqual(renderCommandJson('show bgp summary', { peers: [] }), {})
})

test('vtysh "show bgp summary json" groups peers by address family and uses FRR\'s field names', () => {
  const output = renderCommandJson('show bgp summary')
  assert.deepEqual(getNestedField(output, 'ipv4Unicast', 'peers', '10.0.0.1'), {
    remoteAs: 64_501,
    localAs: 4_200_000_000,
    version: 4,
    msgRcvd: 44,
    msgSent: 46,
    peerUptime: '01:02:03',
    peerUptimeMsec: 3_723_000,
    pfxRcd: 0,
    state: 'Established',
    peerState: 'OK',
    connectionsEstablished: 2,
    connectionsDropped: 1,
    desc: 'tor-a',
    pfxSnt: 2,
  })

  const listPeers = (family: string) => Object.keys(getNestedField(output, family, 'peers') ?? {})
  assert.deepEqual(
    [listPeers('ipv4Unicast'), listPeers('ipv6Unicast')],
    [
      ['10.0.0.1', 'eth1'],
      ['fd00::2', 'eth1'],
    ],
  )
  assert.deepEqual(
    [getNestedField(output, 'ipv4Unicast', 'failedPeers'), getNestedField(output, 'ipv4Unicast', 'totalPeers')],
    [1, 2],
  )
})

test('vtysh "show ip bgp" lists the advertised routes', () => {
  assert.equal(
    renderCommand('show ip bgp'),
    `Routes advertised to peers. Routes received from peers are ignored.

Network         Next Hop   Metric  LocPrf  Path                     Communities                              Advertised to
192.0.2.1/32    10.0.0.11  50              4200000000 4200000000 i  graceful-shutdown, 65000:100, 64500:1:2  tor-a
192.0.2.128/25  10.0.0.11          200     i                                                                 tor-a

2 routes
`,
  )
})

/** Returns tor-a's routes for tor-b as well. */
const getSameRoutes = (name: string) => (name === 'uplink' ? [] : SAMPLE_PEER_STATS.sent('tor-a'))

test('vtysh "show ip bgp" prints one line for a route advertised identically to several peers', () => {
  const response: unknown = JSON.parse(
    [...streamJsonObject(buildPeersResponse({ ...SAMPLE_PEER_STATS, sent: getSameRoutes }))].join(''),
  )
  assert.match(
    renderCommand('show ip bgp', response),
    /^192\.0\.2\.1\/32 .* {2}tor-a, tor-b\n192\.0\.2\.128\/25 .* {2}tor-a, tor-b\n\n2 routes$/m,
  )
})

test('vtysh "show ip bgp json" lists routes by prefix with FRR\'s field names', () => {
  const output = renderCommandJson('show ip bgp')
  assert.equal(getNestedField(output, 'routerId'), '10.0.0.11')
  assert.deepEqual(getNestedField(output, 'routes', '192.0.2.1/32'), [
    {
      valid: true,
      bestpath: true,
      network: '192.0.2.1/32',
      prefix: '192.0.2.1',
      prefixLen: 32,
      metric: 50,
      path: '4200000000 4200000000',
      origin: 'IGP',
      community: { string: 'graceful-shutdown 65000:100', list: ['graceful-shutdown', '65000:100'] },
      largeCommunity: { string: '64500:1:2', list: ['64500:1:2'] },
      nexthops: [{ ip: '10.0.0.11', afi: 'ipv4', used: true }],
    },
  ])
  assert.deepEqual(getNestedField(renderCommandJson('show bgp ipv6'), 'routes'), {})
})

test('vtysh "show bgp neighbors" prints the details of all neighbors or of the named one', () => {
  const text = renderCommand('show bgp neighbors')
  assert.deepEqual(text.match(/^BGP PEER .*$/gm), ['BGP PEER tor-a', 'BGP PEER tor-b', 'BGP PEER uplink'])
  assert.match(text, /^ {2}state +Established for 62 min$/m)
  assert.doesNotMatch(renderCommand('show bgp neighbors fd00::2'), /tor-a/)
})

for (const { name, neighbor, expected } of [
  { name: 'the timers of the BGPPeer', neighbor: 'fd00::2', expected: [90_000, 7000, 5] },
  { name: 'the default timers', neighbor: '10.0.0.1', expected: [90_000, 30_000, 10] },
]) {
  test(`vtysh "show bgp neighbors json" reports ${name}`, () => {
    const entry = getNestedField(renderCommandJson('show bgp neighbors'), neighbor)
    const fields = ['bgpTimerConfiguredHoldTimeMsecs', 'bgpTimerConfiguredKeepAliveIntervalMsecs', 'connectRetryTimer']
    assert.deepEqual(
      fields.map((field) => getNestedField(entry, field)),
      expected,
    )
  })
}

test('vtysh "show bgp neighbors" prints the timers that the BGPPeer sets', () => {
  assert.match(renderCommand('show bgp neighbors fd00::2'), /keepalive time +7 s\n +connect time +5 s\n/)
})

test('vtysh "show bgp neighbors json" reports session state and counters with FRR\'s field names', () => {
  const up = getNestedField(renderCommandJson('show bgp neighbors'), '10.0.0.1')
  const fields = ['bgpState', 'remoteAs', 'nbrExternalLink', 'bgpTimerUpString', 'bgpTimerHoldTimeMsecs', 'portForeign']
  assert.deepEqual(
    fields.map((field) => getNestedField(up, field)),
    ['Established', 64_501, true, '01:02:03', 30_000, 179],
  )
  assert.deepEqual(getNestedField(up, 'addressFamilyInfo'), {
    ipv4Unicast: { acceptedPrefixCounter: 0, sentPrefixCounter: 2 },
  })
  assert.equal(getNestedField(up, 'messageStats', 'updatesSent'), 3)
  assert.deepEqual(getNestedField(up, 'peerBfdInfo'), { status: 'Up' })
  const down = getNestedField(renderCommandJson('show bgp neighbors eth1'), 'eth1')
  assert.deepEqual(
    [getNestedField(down, 'lastResetDueTo'), getNestedField(down, 'remoteAs')],
    ['no router has been heard on eth1', 0],
  )
})

test('vtysh "show bgp neighbors NEIGHBOR advertised-routes" lists the routes sent to that neighbor', () => {
  assert.match(renderCommand('show bgp neighbors tor-a advertised-routes'), /^Routes advertised to 10\.0\.0\.1$/m)
  const output = renderCommandJson('show bgp neighbors 10.0.0.1 advertised-routes')
  assert.equal(getNestedField(output, 'totalPrefixCounter'), 2)
  assert.equal(getNestedField(renderCommandJson('show bgp neighbors eth1 advertised-routes'), 'totalPrefixCounter'), 0)
})

test('vtysh rejects an unknown neighbor and lists the available ones', () => {
  const message = /BGP neighbor "10\.0\.0\.9" not found on this node; available neighbors: 10\.0\.0\.1, fd00::2, eth1/
  assert.throws(() => renderCommand('show bgp neighbors 10.0.0.9'), message)
})

test('vtysh "show bfd peers" prints BFD sessions and counters as text and JSON', () => {
  assert.equal(
    renderCommand('show bfd peers'),
    `Peer      Local      Interface  Status  Up/Down   Transmit  Detection  Diagnostic  Remote  For
10.0.0.1  10.0.0.11             up      01:02:03  50 ms     150 ms     ok          ok      tor-a

1 session
`,
  )
  assert.match(renderCommand('show bfd peers', {}), /^no BFD sessions: /)
  const sessionKey = { multihop: true, peer: '10.0.0.1', local: '10.0.0.11', vrf: 'default' }
  assert.deepEqual(renderCommandJson('show bfd peers'), [
    {
      ...sessionKey,
      id: 7,
      'remote-id': 9,
      'passive-mode': false,
      status: 'up',
      uptime: 3723,
      diagnostic: 'ok',
      'remote-diagnostic': 'ok',
      'receive-interval': 50,
      'transmit-interval': 50,
      'echo-receive-interval': 0,
      'echo-transmit-interval': 0,
      'detect-multiplier': 3,
      'remote-receive-interval': 50,
      'remote-transmit-interval': 50,
      'remote-echo-receive-interval': 0,
      'remote-detect-multiplier': 3,
    },
  ])
  const counters = [100, 101, 3, 4, 2, 1]
  assert.deepEqual(renderCommand('show bfd peers counters').split('\n')[1]?.split(/ +/), [
    '10.0.0.1',
    ...counters.map(String),
  ])
  const [output] = getNestedList(renderCommandJson('show bfd peers counters'))
  assert.deepEqual(Object.values(asRecord(output)), [...Object.values(sessionKey), ...counters])
})

const PLANNED = {
  peer: 'tor-a',
  prefix: '192.0.2.1/32',
  nextHops: [],
  asPath: '64500',
  origin: 'igp',
  med: null,
  localPref: null,
  communities: [],
  largeCommunities: [],
}
const PLAN = {
  planned: true,
  peers: [],
  routes: [
    { node: 'iris1', ...PLANNED },
    { node: 'iris2', ...PLANNED, nextHops: ['10.0.0.12'] },
  ],
}

test("vtysh on a controller prints each node's planned routes and labels them as planned", () => {
  const text = renderCommand('show ip bgp', PLAN)
  assert.match(text, /^These routes come from the plan of the controller: /)
  assert.match(
    text,
    /^192\.0\.2\.1\/32 +the node +64500 i +iris1 +tor-a\n192\.0\.2\.1\/32 +10\.0\.0\.12 +64500 i +iris2 +tor-a$/m,
  )
  assert.throws(
    () => renderCommand('show bgp summary', PLAN),
    /the controller has no BGP sessions .*; run vtysh in a speaker container/,
  )
})

const METALLB = join(import.meta.dirname, '../../../bin/metallb')
const returnEmpty = () => ({})

type FakeDaemon = Readonly<{
  program: 'speaker' | 'controller'
  peers(): Readonly<Record<string, unknown>>
  debugCalls?: [string, boolean][]
}>
const SPEAKER: FakeDaemon = { program: 'speaker', peers: () => buildPeersResponse(SAMPLE_PEER_STATS) }

/** Runs `metallb vtysh` against one fake daemon whose admin socket is in a temporary directory. */
async function runVtysh(args: readonly string[], { program, peers, debugCalls = [] }: FakeDaemon = SPEAKER) {
  const runDir = mkdtempSync(join(tmpdir(), 'metallb-vtysh-'))
  after(() => rmSync(runDir, { recursive: true }))
  const debugBgp = (neighbor: string, on: boolean) => {
    debugCalls.push([neighbor, on])
    return neighbor === '10.0.0.1' ? ['tor-a'] : []
  }
  const socketOptions = {
    component: program,
    directory: { usable: true, path: runDir },
    adminCommands: () => ({ debugBgp }),
  } as const
  const documents: AdminApiHandlers = {
    state: returnEmpty,
    plan: returnEmpty,
    peers,
    members: returnEmpty,
    history: returnEmpty,
  }
  const readable = { metrics: new MetricRegistry(), adminHandlers: () => documents }
  const socket = await openAdminSocket(socketOptions, createLocalAdminHandler(readable), createLog('none'))
  const { promise, resolve } = Promise.withResolvers<{ status: unknown; stdout: string; stderr: string }>()
  execFile(METALLB, ['vtysh', ...args, '--run-dir', runDir], (error, stdout, stderr) =>
    resolve({ status: error?.code ?? 0, stdout, stderr }),
  )
  const result = await promise
  await socket?.close()
  return result
}

test('metallb vtysh runs several -c commands in order', async () => {
  const { status, stdout, stderr } = await runVtysh(['-c', 'show bgp summary', '-c', 'show bfd peers json'])
  assert.deepEqual([status, stderr], [0, ''])
  assert.match(stdout, /^node iris1, [\s\S]*\[\n {2}\{\n {4}"multihop": true,\n {4}"peer": "10\.0\.0\.1",/)
})

test('metallb vtysh forwards "debug" and "no debug" to the speaker and prints its response', async () => {
  const debugCalls: [string, boolean][] = []
  const on = await runVtysh(['-c', 'debug bgp neighbor 10.0.0.1'], { ...SPEAKER, debugCalls })
  assert.deepEqual([on.status, on.stdout], [0, 'debug logging for BGP peer tor-a is now enabled\n'])
  const off = await runVtysh(['-c', 'no debug bgp neighbor 10.0.0.9'], { ...SPEAKER, debugCalls })
  assert.deepEqual([off.status, off.stdout], [1, ''])
  assert.match(off.stderr, /^vtysh: the speaker responded: there is no BGP peer "10\.0\.0\.9" on this node\n$/)
  assert.deepEqual(debugCalls, [
    ['10.0.0.1', true],
    ['10.0.0.9', false],
  ])
})

const ERROR_CASES: readonly Readonly<{ name: string; args: readonly string[]; expected: RegExp }>[] = [
  {
    name: 'an unknown command',
    args: ['-c', 'show running-config'],
    expected:
      /^vtysh: unknown command "show running-config"; supported commands: "show bgp summary", .* for JSON output\n$/,
  },
  {
    name: 'a missing -c flag',
    args: [],
    expected: /^vtysh: interactive mode is not supported; use -c with "show bgp summary"/,
  },
]
for (const { name, args, expected } of ERROR_CASES) {
  test(`metallb vtysh exits with 1 and prints an error for ${name}`, async () => {
    const { status, stdout, stderr } = await runVtysh(args)
    assert.deepEqual([status, stdout], [1, ''])
    assert.match(stderr, expected)
  })
}
