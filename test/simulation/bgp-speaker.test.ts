// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the routes that a BGP speaker sends to its routers in simulated time: advertisement, packing, changes, graceful
 * shutdown and withdrawal.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BgpMessage } from '../../src/bgp/codec/message-types.ts'
import { parseIp } from '../../src/net/ip.ts'
import { formatCidr } from '../../src/net/prefix.ts'
import {
  BgpSpeakerSimulation,
  buildPeerConfig,
  buildPeerRoutes,
  getHostPrefix,
  SimBgpNode,
  SimBgpRouter,
} from '../framework/fake/bgp-speaker-fixture.ts'

const NODE = '10.0.0.1'
const ROUTER = '10.0.1.1'
const PREFIX_A = '203.0.113.1/32'
const PREFIX_B = '203.0.113.2/32'
const GRACEFUL_SHUTDOWN = 0xffff_0000
const REFRESH: BgpMessage = { type: 'routeRefresh', afi: 1, safi: 1, family: 'ipv4', subtype: 0 }

/** Starts a node and one router, and waits until their session is established. */
async function startWithRouter(config: Parameters<typeof SimBgpRouter.start>[3] = {}) {
  const sim = new BgpSpeakerSimulation()
  const node = new SimBgpNode(sim, NODE)
  const router = await SimBgpRouter.start(sim, ROUTER, [NODE], config)
  const internal = config.localAsn === 64_500
  node.speaker.configure([buildPeerConfig('tor', ROUTER, { remoteAs: internal ? 'internal' : 'external' })])
  await sim.waitUntil(() => node.isUp('tor'), 5000, 'the session is up')
  await sim.clock.advance(100)
  return { sim, node, routerSession: router.getSession(NODE) }
}

test('BgpSpeaker packs 2,000 routes into at most 3 UPDATEs and sends End-of-RIB only after planning is complete', async () => {
  const sim = new BgpSpeakerSimulation()
  const node = new SimBgpNode(sim, NODE)
  const routerSession = (await SimBgpRouter.start(sim, ROUTER, [NODE])).getSession(NODE)
  for (let n = 0; n < 2000; n++) node.speaker.set(`default/${n}`, buildPeerRoutes(['tor'], getHostPrefix(n)))
  node.speaker.configure([buildPeerConfig('tor', ROUTER)])
  await sim.waitUntil(() => routerSession.routes.size === 2000, 10_000, 'all routes are received')
  await sim.clock.advance(1000)
  assert.deepEqual(routerSession.endsOfRib, [])
  assert.ok(routerSession.updates.length <= 3, `${routerSession.updates.length} UPDATEs`)
  node.speaker.markPlanned()
  await sim.clock.advance(100)
  assert.deepEqual(routerSession.endsOfRib, ['ipv4'])
  assert.deepEqual(node.getPeerStatus('tor').routes, { sent: 2000, pending: 0, attributeSets: 1 })
  assert.deepEqual(node.listPeerEvents('tor'), ['up'])
})

test('BgpSpeaker batches routes set in one event-loop tick into one UPDATE without a delay', async () => {
  const { sim, node, routerSession } = await startWithRouter()
  const at = sim.clock.monotonicMs()
  for (let n = 0; n < 500; n++) node.speaker.set(`default/${n}`, buildPeerRoutes(['tor'], getHostPrefix(n)))
  assert.equal(node.getPeerStatus('tor').session.counters.sent.update, 0)
  await node.speaker.waitForFlush() // This takes one or more event-loop ticks, but no simulated time.
  assert.equal(node.getPeerStatus('tor').session.counters.sent.update, 1)
  assert.equal(sim.clock.monotonicMs(), at)
  await sim.clock.advance(50)
  assert.deepEqual([routerSession.routes.size, routerSession.updates.length], [500, 1])
})

test('BgpSpeaker replaces a changed route implicitly, skips unchanged routes and withdraws removed ones', async () => {
  const { sim, node, routerSession } = await startWithRouter()
  node.speaker.set('a', buildPeerRoutes(['tor'], PREFIX_A, { communities: [1] }))
  node.speaker.set('b', buildPeerRoutes(['tor'], PREFIX_B, { communities: [1] }))
  await sim.clock.advance(50)
  assert.equal(routerSession.updates.length, 1)
  node.speaker.set('a', buildPeerRoutes(['tor'], PREFIX_A, { communities: [2] }))
  await sim.clock.advance(50)
  assert.deepEqual(routerSession.routes.get(PREFIX_A)?.attributes.communities, [2])
  assert.deepEqual([routerSession.updates.length, routerSession.updates[1]?.unreach], [2, []])
  // None of these needs an UPDATE: an equal route, a route removed and re-added, and a route for an unknown peer.
  node.speaker.set('a', buildPeerRoutes(['tor'], PREFIX_A, { communities: [2] }))
  node.speaker.set('b', [])
  node.speaker.set('b', buildPeerRoutes(['tor', 'nobody'], PREFIX_B, { communities: [1] }))
  await sim.clock.advance(50)
  assert.equal(routerSession.updates.length, 2)
  node.speaker.set('a', [])
  await sim.clock.advance(50)
  assert.deepEqual([routerSession.prefixes, routerSession.updates.length], [[PREFIX_B], 3])
})

test('BgpSpeaker resends all routes on ROUTE-REFRESH (RFC 2918) and only counts routes that it receives', async () => {
  const { sim, node, routerSession } = await startWithRouter()
  node.speaker.set('a', buildPeerRoutes(['tor'], PREFIX_A))
  await sim.clock.advance(50)
  routerSession.routes.clear()
  routerSession.sendMessage(REFRESH)
  await sim.clock.advance(50)
  assert.deepEqual(routerSession.prefixes, [PREFIX_A])
  const sentPrefixes = [...node.speaker.sent('tor')].map(({ prefix }) => formatCidr(prefix))
  assert.deepEqual(sentPrefixes, [PREFIX_A])
  const [update] = routerSession.updates
  assert.ok(update)
  routerSession.sendMessage(update)
  await sim.clock.advance(50)
  assert.deepEqual(node.getPeerStatus('tor').received, { announced: 1, withdrawn: 0 })
})

for (const { asn, localPref, drained } of [
  { asn: 64_600, localPref: undefined, drained: undefined },
  { asn: 64_500, localPref: 100, drained: 0 },
] as const) {
  test(`draining adds the GRACEFUL_SHUTDOWN community, sets LOCAL_PREF 0 for iBGP (RFC 8326), and is reversible: peer AS ${asn}`, async () => {
    const { sim, node, routerSession } = await startWithRouter({ localAsn: asn, remoteAs: 64_500 })
    node.speaker.set('a', buildPeerRoutes(['tor'], PREFIX_A, { communities: [7] }))
    await sim.clock.advance(50)
    const before = routerSession.routes.get(PREFIX_A)
    assert.equal(before?.attributes.localPref, localPref)
    node.speaker.setDraining(true)
    node.speaker.set('b', buildPeerRoutes(['tor'], PREFIX_B))
    await sim.clock.advance(50)
    const during = routerSession.routes.get(PREFIX_A)?.attributes
    assert.deepEqual([during?.communities, during?.localPref], [[7, GRACEFUL_SHUTDOWN], drained])
    assert.deepEqual(routerSession.routes.get(PREFIX_B)?.attributes.communities, [GRACEFUL_SHUTDOWN])
    node.speaker.setDraining(false)
    await sim.clock.advance(50)
    assert.deepEqual(routerSession.routes.get(PREFIX_A), before)
    const updates = routerSession.updates.length
    node.speaker.setDraining(false)
    await sim.clock.advance(50)
    assert.equal(routerSession.updates.length, updates)
  })
}

test('a BGP session established during a drain carries GRACEFUL_SHUTDOWN from its first UPDATE', async () => {
  const { sim, node, routerSession } = await startWithRouter()
  node.speaker.set('a', buildPeerRoutes(['tor'], PREFIX_A))
  node.speaker.setDraining(true)
  await sim.clock.advance(50)
  node.speaker.peerDown('tor', 'BFD')
  await sim.waitUntil(
    () => routerSession.log.length === 3 && routerSession.routes.size === 1,
    10_000,
    'the session is re-established',
  )
  assert.deepEqual(routerSession.routes.get(PREFIX_A)?.attributes.communities, [GRACEFUL_SHUTDOWN])
  assert.equal(routerSession.updates.length, 1)
})

test('BgpSpeaker sends well-known communities unchanged and adds none (RFC 1997, RFC 8642)', async () => {
  const { sim, node, routerSession } = await startWithRouter()
  const wellKnown = [0xffff_029a, 0xffff_ff01, 0xffff_ff02, 0xffff_ff03]
  node.speaker.set('a', buildPeerRoutes(['tor'], PREFIX_A, { communities: wellKnown, largeCommunities: ['64500:1:2'] }))
  await sim.clock.advance(50)
  const { communities, largeCommunities } = routerSession.routes.get(PREFIX_A)?.attributes ?? {}
  assert.deepEqual([communities, largeCommunities], [wellKnown, ['64500:1:2']])
})

test('BgpSpeaker accepts and counts reflected routes with ORIGINATOR_ID and CLUSTER_LIST (RFC 4456)', async () => {
  const { sim, node, routerSession } = await startWithRouter({ localAsn: 64_500, remoteAs: 64_500 })
  node.speaker.set('a', buildPeerRoutes(['tor'], PREFIX_A))
  await sim.clock.advance(50)
  const [update] = routerSession.updates
  assert.ok(update)
  routerSession.sendMessage({
    ...update,
    attributes: { ...update.attributes, originatorId: 0x0a_00_00_07, clusterList: [1, 2] },
  })
  await sim.clock.advance(50)
  const { received, session } = node.getPeerStatus('tor')
  assert.deepEqual([received, session.counters.updateErrors], [{ announced: 1, withdrawn: 0 }, 0])
  assert.deepEqual(node.listPeerEvents('tor'), ['up'])
})

test("BgpSpeaker updates next hops when the node's addresses change, and sends nothing if they are unchanged", async () => {
  const { sim, node, routerSession } = await startWithRouter()
  node.speaker.set('a', buildPeerRoutes(['tor'], PREFIX_A))
  await sim.clock.advance(50)
  node.speaker.addressesChanged()
  await sim.clock.advance(50)
  assert.deepEqual([routerSession.updates.length, routerSession.routes.get(PREFIX_A)?.nextHops], [1, [NODE]])
  node.localAddresses = { ...node.localAddresses, ipv4: parseIp('10.0.0.9') ?? null }
  node.speaker.addressesChanged()
  await sim.clock.advance(50)
  assert.deepEqual([routerSession.updates.length, routerSession.routes.get(PREFIX_A)?.nextHops], [2, ['10.0.0.9']])
  node.localAddresses = { ...node.localAddresses, ipv4: null }
  node.speaker.addressesChanged()
  await sim.clock.advance(50)
  assert.deepEqual(routerSession.prefixes, [])
  assert.deepEqual(
    [...node.speaker.listSuppressed('tor')].map(({ reason }) => reason),
    ['noNextHop'],
  )
})

test('with three nodes and two routers, each router receives its planned routes from every node', async () => {
  const sim = new BgpSpeakerSimulation()
  const addresses = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
  const routers = [
    await SimBgpRouter.start(sim, '10.0.1.1', addresses),
    await SimBgpRouter.start(sim, '10.0.1.2', addresses),
  ]
  const peerConfigs = routers.map(({ address }, at) => buildPeerConfig(`tor${at}`, address))
  const nodes = addresses.map((address) => new SimBgpNode(sim, address))

  for (const { speaker } of nodes) {
    speaker.set('a', buildPeerRoutes(['tor0', 'tor1'], PREFIX_A))
    speaker.set('b', buildPeerRoutes(['tor1'], PREFIX_B))
    speaker.markPlanned()
    speaker.configure(peerConfigs)
  }

  const hasPrefixes = (router: SimBgpRouter | undefined, expected: readonly string[]): boolean =>
    addresses.every((node) => router?.getSession(node).prefixes.join() === expected.join())
  await sim.waitUntil(
    () => hasPrefixes(routers[0], [PREFIX_A]) && hasPrefixes(routers[1], [PREFIX_A, PREFIX_B]),
    10_000,
    'all routes are received',
  )
  await Promise.all(nodes.map(({ speaker }) => speaker.waitForFlush()))

  const hops = addresses.map((node) => routers[1]?.getSession(node).routes.get(PREFIX_B)?.nextHops)
  assert.deepEqual(hops, [['10.0.0.1'], ['10.0.0.2'], ['10.0.0.3']])
  for (const router of routers) {
    for (const node of addresses) assert.deepEqual(router.getSession(node).endsOfRib, ['ipv4'])
  }
})

test('BgpSpeaker.close sends the shutdown communication and leaves no timers or dials after 2 s', async () => {
  const { sim, node, routerSession } = await startWithRouter()
  const closing = node.speaker.close(() => ({ kind: 'drain', text: 'node1 is being replaced' }))
  await sim.clock.advance(2000)
  await closing
  const reason = 'received NOTIFICATION: Cease: administrative shutdown ("node1 is being replaced")'
  assert.deepEqual(routerSession.log, ['up', `down: ${reason}`])
  assert.deepEqual(node.listPeerEvents('tor'), ['up', 'down: this node is being drained: node1 is being replaced'])
  await node.speaker.waitForFlush()
  const dials = node.sockets.dials.length
  await sim.clock.advance(600_000)
  assert.deepEqual([node.sockets.dials.length, sim.clock.pendingTimerCount], [dials, 0])
})
