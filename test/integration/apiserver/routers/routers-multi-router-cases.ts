// SPDX-License-Identifier: Apache-2.0
/** Tests the third-party multi-router guide from the routers' side: sessions, advertisements and routing policy. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildEndpointSlice } from '../../../framework/apiserver/object-builders.ts'
import { SLOW_POLLING, waitUntil } from '../../../framework/netns/poll.ts'
import { readGuideBlock, replaceOrFail } from '../guides/guide-text.ts'
import {
  configureFrr,
  getBgpSessionId,
  getFrrNeighbor,
  kubectlOrFail,
  listEstablishedNodes,
  waitForBgpSessions,
  waitForRoutes,
} from './routers-assertions.ts'
import { NODE_NAMES, type RouterName } from './routers-fixture.ts'
import * as guideSetup from './routers-guide-setup.ts'
import { fixture } from './routers-shared-fixture.ts'

const { cluster } = fixture
const { forAllRouters, SERVICE_ROUTE, NAMESPACE_ARGS } = guideSetup
const firstNodeOnly = forAllRouters(['node-1'] as const)
const expectedRoutes = forAllRouters([`${SERVICE_ROUTE} node-1 [64500] 64500:100`])
/** Returns the FRR equivalent of the guide's Cisco route map. */
const buildRouteMapConfig = (neighbor: string) => `bgp community-list standard METALLB permit 64500:100
route-map METALLB-IN permit 10
 match community METALLB
 set local-preference 150
router bgp 64501
 address-family ipv4 unicast
  neighbor ${neighbor} route-map METALLB-IN in
`

const getSkipReason = async (service: string) => await fixture.getSkipReason('node-1', service)
const getLocalPrefs = async (name: RouterName) =>
  (await fixture.router(name).listRoutes()).map(({ localPref }) => localPref)

const setPassword = async (password: string) => {
  const patch = JSON.stringify({ spec: { password } })
  await kubectlOrFail(fixture, 'patch', 'bgppeer', 'router-3', ...NAMESPACE_ARGS, '--type=merge', '-p', patch)
}

test('three speakers and three third-party routers start for the multi-router guide', async () => {
  await fixture.assignAddresses(guideSetup.LAN_ADDRESSES)
  await Promise.all([
    ...NODE_NAMES.map(async (node) => await fixture.startSpeaker(node)),
    fixture.startRouter('router-1', guideSetup.GUIDE_ROUTER_OPTIONS),
    fixture.startRouter('router-2', guideSetup.GUIDE_ROUTER_OPTIONS),
    fixture.startRouter('router-3', { ...guideSetup.GUIDE_ROUTER_OPTIONS, password: guideSetup.BGP_PASSWORD }),
  ])
})

test("2.6: in a third-party guide's setup, only the node that has the source address connects to the three routers", async () => {
  await guideSetup.applyBgpScenario(readGuideBlock('2.6-peers.yaml'))
  await waitForBgpSessions(fixture, firstNodeOnly)
  for (const node of ['node-2', 'node-3'] as const) {
    const peers = await fixture.getPeers(node)
    const blockers = peers.map(({ name, dialBlocker, attempts }) => `${name} ${dialBlocker?.reason} ${attempts}`)
    assert.deepEqual(
      blockers.toSorted(),
      [1, 2, 3].map((at) => `router-${at} sourceAddressMissing 0`),
    )
    await guideSetup.waitForValidSpeakerConfig(node)
  }
  const timers = await getFrrNeighbor(fixture, 'router-1', 'node-1')
  assert.deepEqual([timers['bgpTimerHoldTimeMsecs'], timers['bgpTimerKeepAliveIntervalMsecs']], [90_000, 30_000])
})

test("2.8a, 2.18: in a third-party guide's setup, all three routers receive the address with its community", async () => {
  await waitForRoutes(fixture, expectedRoutes)
})

test("2.6: in a third-party guide's setup, a wrong password takes down the session with that router only", async () => {
  const session = await getBgpSessionId(fixture, 'router-1', 'node-1')
  await setPassword('another')
  await waitForBgpSessions(fixture, { ...firstNodeOnly, 'router-3': [] })
  await fixture
    .speaker('node-1')
    .waitForLog(({ bgpPeer, event }) => bgpPeer === 'router-3' && event === 'sessionFailed')
  assert.deepEqual(await listEstablishedNodes(fixture, 'router-3'), [])
  await setPassword(guideSetup.BGP_PASSWORD)
  await waitForBgpSessions(fixture, firstNodeOnly)
  await waitForRoutes(fixture, expectedRoutes)
  assert.equal(await getBgpSessionId(fixture, 'router-1', 'node-1'), session)
})

test("2.8b: in a third-party guide's setup, with a wide enough pool, an aggregate is advertised to two of the routers", async () => {
  await cluster.applyOrFail(
    replaceOrFail(readGuideBlock('2.4-pools.yaml'), '192.168.2.240-192.168.2.250', '192.168.2.0/24'),
  )
  await cluster.applyOrFail(readGuideBlock('2.8-advertisements.yaml'))
  await guideSetup.createPlainService('dev', '{ metallb.io/address-pool: development-pool }')
  const both = [...expectedRoutes['router-1'], '192.168.2.0/24 node-1 [64500] 64500:50']
  await waitForRoutes(fixture, { ...forAllRouters(both), 'router-3': expectedRoutes['router-3'] })
  await kubectlOrFail(fixture, 'delete', 'service', 'dev')
  await waitForRoutes(fixture, expectedRoutes)
})

test("2.20, 4.2: in a third-party guide's setup, an FRR route map sets the local preference based on the advertised community", async () => {
  const policy = buildRouteMapConfig(fixture.getAddress('node-1'))
  assert.deepEqual(await getLocalPrefs('router-1'), [null])
  await configureFrr(fixture, 'router-1', policy)
  await waitUntil(
    async () => (await getLocalPrefs('router-1')).join() === '150',
    'router-1 prefers the route',
    SLOW_POLLING,
  )
  await configureFrr(fixture, 'router-1', replaceOrFail(policy, /^ {2}neighbor/m, '  no neighbor'))
  await waitUntil(async () => (await getLocalPrefs('router-1')).join() === '', 'router-1 has no policy', SLOW_POLLING)
})

test("2.21: in a third-party guide's setup, a pinned Service is announced only by nodes that have one of its endpoints", async () => {
  await cluster.client.apply(buildEndpointSlice('pinned-service', ['node-1']))
  await cluster.applyOrFail(readGuideBlock('2.21-pinned-service.yaml'))
  assert.equal(await cluster.waitForAddress('pinned-service'), '192.168.1.241')
  await waitForRoutes(
    fixture,
    forAllRouters([...expectedRoutes['router-1'], '192.168.1.241/32 node-1 [64500] 64500:100']),
  )
  await cluster.client.apply(buildEndpointSlice('pinned-service', ['node-2']))
  await waitForRoutes(fixture, expectedRoutes)
  await kubectlOrFail(fixture, 'delete', 'service', 'pinned-service')
})

test("2.17: in a third-party guide's setup, a Service is not announced when its advertisements have conflicting localPref values", async () => {
  await cluster.applyOrFail(readGuideBlock('2.17-filtered.yaml'))
  await waitForRoutes(fixture, forAllRouters([]))
  assert.equal(await getSkipReason('critical-service'), 'conflictingAdvertisements')
})

test("2.17, 2.18: in a guide's setup, a filtered advertisement sends the labelled Service to two routers and an unlabelled one to none", async () => {
  await kubectlOrFail(fixture, 'delete', 'bgpadvertisement', 'production-advertisement', ...NAMESPACE_ARGS)
  await guideSetup.createPlainService('unlabelled')
  await waitForRoutes(fixture, { ...expectedRoutes, 'router-3': [] })
  await waitUntil(
    async () => (await getSkipReason('unlabelled')) === 'noMatchingAdvertisement',
    'node-1 reports noMatchingAdvertisement',
    SLOW_POLLING,
  )
  await waitForRoutes(fixture, { ...expectedRoutes, 'router-3': [] })
})

test("2.19: in a third-party guide's setup, a prepending advertisement sends a longer AS path to one router only, without localPref", async () => {
  await kubectlOrFail(fixture, 'delete', 'bgpadvertisement', 'filtered-advertisement', ...NAMESPACE_ARGS)
  await kubectlOrFail(fixture, 'delete', 'service', 'critical-service')
  await cluster.applyOrFail(readGuideBlock('2.19-prepend.yaml'))
  await waitForRoutes(fixture, { ...forAllRouters([]), 'router-3': ['192.168.1.241/32 node-1 [64500 64500 64500]'] })
  assert.deepEqual(
    await getLocalPrefs('router-3'),
    [100],
    'this is BIRD’s default; it would accept a localPref from the speaker',
  )
  await kubectlOrFail(fixture, 'delete', 'service', 'unlabelled')
})

test("2.10: in a third-party guide's setup, each router has three equal paths from three nodes when two advertisements agree", async () => {
  await guideSetup.applyBgpScenario(readGuideBlock('2.6-peers.yaml').replaceAll(/\n {2}sourceAddress: .*/g, ''))
  await cluster.applyOrFail(readGuideBlock('2.10-ecmp.yaml'))
  await waitForBgpSessions(fixture, forAllRouters(NODE_NAMES))
  await waitForRoutes(fixture, forAllRouters(NODE_NAMES.map((node) => `${SERVICE_ROUTE} ${node} [64500] 64500:100`)))
})

type Paths = Readonly<Record<string, readonly { nexthops: readonly { ip: string; fib?: boolean }[] }[]>>

/** Returns the next hops of the route that router-1 has installed in its FIB. */
const getInstalledNextHops = async () => {
  const paths: Paths = JSON.parse(
    await fixture.frr['router-1'].runDaemonCommand('zebra', `show ip route ${SERVICE_ROUTE} json`),
  )
  const nextHops = (paths[SERVICE_ROUTE] ?? []).flatMap(({ nexthops }) => nexthops)
  return nextHops.filter(({ fib }) => fib === true).map(({ ip }) => ip)
}

test("2.11: in a third-party guide's setup, FRR with maximum-paths installs three ECMP next hops", async () => {
  const text = readGuideBlock('2.11-ecmp.conf')
  await configureFrr(fixture, 'router-1', replaceOrFail(text, 'maximum-paths 4', 'maximum-paths 1'))
  await waitUntil(async () => (await getInstalledNextHops()).length === 1, 'router-1 has one next hop', SLOW_POLLING)
  await configureFrr(fixture, 'router-1', text)
  const wanted = NODE_NAMES.map((node) => fixture.getAddress(node)).join()
  await waitUntil(
    async () => (await getInstalledNextHops()).toSorted().join() === wanted,
    `router-1 has the next hops ${wanted}`,
    SLOW_POLLING,
  )
})
