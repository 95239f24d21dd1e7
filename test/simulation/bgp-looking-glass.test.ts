// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the BGP looking glass against a session with a simulated router: the admin API response, the metrics and the
 * message log.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BgpServer } from '../../src/bgp/server.ts'
import { createLog } from '../../src/lib/log.ts'
import { MetricRegistry } from '../../src/lib/metric-registry.ts'
import { getNestedField, getNestedList } from '../../src/lib/unstructured.ts'
import { parseIp } from '../../src/net/ip.ts'
import { parseCidr } from '../../src/net/prefix.ts'
import { streamJsonObject } from '../../src/server/admin-endpoints.ts'
import { BgpDebugLog } from '../../src/speaker/bgp/debug-log.ts'
import { registerPeerMetrics } from '../../src/speaker/bgp/metrics.ts'
import type { BgpPeerStats } from '../../src/speaker/bgp/peer-stats.ts'
import { buildPeersResponse } from '../../src/speaker/bgp/peers-response.ts'
import { BgpSpeakerSimulation, buildPeerConfig, SimBgpRouter } from '../framework/fake/bgp-speaker-fixture.ts'

const NODE = '10.0.0.11'
const TOR = '10.0.0.1'
const PREFIX = parseCidr('192.0.2.1/32') ?? assert.fail()

async function createFixture() {
  const sim = new BgpSpeakerSimulation()
  const router = await SimBgpRouter.start(sim, TOR, [NODE])
  const lines: string[] = []
  const stats: BgpPeerStats = {
    node: 'iris1',
    peers: () => speaker.peers(),
    configured: () => undefined,
    sent: (name) => speaker.sent(name),
    suppressed: (name) => speaker.listSuppressed(name),
    bfd: () => [],
  }
  const debug = new BgpDebugLog(
    createLog('info', (line) => lines.push(line)),
    stats,
  )
  const speaker = new BgpServer({
    sockets: sim.peers.addHost([NODE]),
    clock: sim.clock,
    random: sim.random,
    restarting: false,
    resolveNextHops: () => ({ ipv4: parseIp(NODE) ?? null, ipv6: null, linkLocal: null }),
    onEvent: () => {},
    onError: assert.fail,
    onMessage: (...message) => debug.message(...message),
  })
  const getResponse = (): unknown => JSON.parse([...streamJsonObject(buildPeersResponse(stats))].join(''))
  const metrics = new MetricRegistry()
  registerPeerMetrics(metrics, stats)
  return { sim, router, lines, debug, speaker, getResponse, metrics }
}

test("the BGP looking glass shows a peer's state, routes, metrics and messages from the first connection attempt until its removal", async () => {
  const { sim, debug, lines, speaker, getResponse, metrics } = await createFixture()
  const path = { localPref: null, communities: [0xffff_ff01], largeCommunities: [], med: 7, prepend: [] }
  speaker.set('default/web', [{ peer: 'tor', route: { prefix: PREFIX, ...path } }])
  speaker.markPlanned()
  speaker.configure([buildPeerConfig('tor', TOR)])
  assert.deepEqual(getNestedField(getResponse(), 'suppressedRoutes'), [
    { peer: 'tor', prefix: '192.0.2.1/32', reason: 'notEstablished' },
  ])
  assert.deepEqual(debug.debugBgp(TOR, true), ['tor'])
  await sim.waitUntil(() => getNestedList(getResponse(), 'routes').length > 0, 60_000, 'the route is advertised')

  const response = getResponse()
  assert.equal(getNestedField(getNestedList(response, 'peers')[0], 'state'), 'Established')
  assert.deepEqual(getNestedField(response, 'suppressedRoutes'), [])
  const [route] = getNestedList(response, 'routes')
  const fields = ['peer', 'prefix', 'nextHops', 'asPath', 'med', 'communities']
  assert.deepEqual(
    fields.map((field) => getNestedField(route, field)),
    ['tor', '192.0.2.1/32', [NODE], '64500', 7, ['no-export']],
  )
  assert.match(await metrics.render(), /^metallb_bgp_session_up\{peer="10\.0\.0\.1:179"\} 1$/m)
  assert.match(await metrics.render(), /^metallb_bgp_announced_prefixes_total\{peer="10\.0\.0\.1:179"\} 1$/m)
  const log = lines.join('')
  assert.match(log, /"BGP message sent","bgpPeer":"tor","details":{"type":"open"/)
  assert.match(log, /"BGP message received","bgpPeer":"tor","details":{"type":"open"/)
  assert.match(log, /"type":"update","announced":\["192\.0\.2\.1\/32"\]/)

  speaker.configure([])
  assert.deepEqual([getNestedField(getResponse(), 'peers'), getNestedField(getResponse(), 'routes')], [[], []])
  assert.doesNotMatch(await metrics.render(), /10\.0\.0\.1/)
})

test('the looking glass shows why a BGP session closed and reports it as down in the metrics', async () => {
  const { sim, router, lines, debug, speaker, getResponse, metrics } = await createFixture()
  speaker.markPlanned()
  speaker.configure([buildPeerConfig('tor', TOR)])
  const state = () => getNestedField(getNestedList(getResponse(), 'peers')[0], 'state')
  await sim.waitUntil(() => state() === 'Established', 60_000, 'the session is up')
  assert.deepEqual(lines, [], 'messages must not be logged until debugging is enabled')
  debug.debugBgp('tor', true)
  router.getSession(NODE).session.stop({ kind: 'drain', text: 'moved to rack 4' })
  await sim.waitUntil(() => state() !== 'Established', 10_000, 'the session is down')
  const [peer] = getNestedList(getResponse(), 'peers')
  assert.match(String(getNestedField(peer, 'lastError', 'reason')), /moved to rack 4/)
  assert.match(
    lines.join(''),
    /"type":"notification","reason":"Cease: administrative shutdown \(\\"moved to rack 4\\"\)"/,
  )
  assert.match(await metrics.render(), /^metallb_bgp_session_up\{peer="10\.0\.0\.1:179"\} 0$/m)
  assert.match(await metrics.render(), /^metallb_bgp_session_down_events\{peer="10\.0\.0\.1:179"\} 1$/m)
  speaker.configure([])
})
