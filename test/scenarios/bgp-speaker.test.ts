// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the routes that a BGP speaker sends to its routers in simulated time: advertisement, packing, changes, graceful
 * shutdown and withdrawal.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Message } from '../../src/bgp/codec/message.ts'
import { parseIp } from '../../src/lib/ip.ts'
import { formatCidr } from '../../src/lib/prefix.ts'
import { hostPrefix, NodeUnderTest, Router, routesTo, SpeakerWorld, setupOf } from './bgp-speaker-world.ts'

const NODE = '10.0.0.1'
const ROUTER = '10.0.1.1'
const A = '203.0.113.1/32'
const B = '203.0.113.2/32'
const GRACEFUL_SHUTDOWN = 0xffff_0000
const REFRESH: Message = { type: 'routeRefresh', afi: 1, safi: 1, family: 'ipv4', subtype: 0 }

/** Starts a node and one router, and waits until their session is established. */
async function pair(config: Parameters<typeof Router.at>[3] = {}) {
  const world = new SpeakerWorld()
  const node = new NodeUnderTest(world, NODE)
  const router = await Router.at(world, ROUTER, [NODE], config)
  const internal = config.localAsn === 64_500
  node.speaker.configure([setupOf('tor', ROUTER, { remoteAs: internal ? 'internal' : 'external' })])
  await world.until(() => node.isUp('tor'), 5000, 'the session is up')
  await world.clock.advance(100)
  return { world, node, told: router.of(NODE) }
}

test('BgpSpeaker packs 2,000 routes into at most 3 UPDATEs and sends End-of-RIB only after planning is complete', async () => {
  const world = new SpeakerWorld()
  const node = new NodeUnderTest(world, NODE)
  const told = (await Router.at(world, ROUTER, [NODE])).of(NODE)
  for (let n = 0; n < 2000; n++) node.speaker.set(`default/${n}`, routesTo(['tor'], hostPrefix(n)))
  node.speaker.configure([setupOf('tor', ROUTER)])
  await world.until(() => told.routes.size === 2000, 10_000, 'all routes are received')
  await world.clock.advance(1000)
  assert.deepEqual(told.endsOfRib, [])
  assert.ok(told.updates.length <= 3, `${told.updates.length} UPDATEs`)
  node.speaker.planned()
  await world.clock.advance(100)
  assert.deepEqual(told.endsOfRib, ['ipv4'])
  assert.deepEqual(node.view('tor').routes, { sent: 2000, pending: 0, attributeSets: 1 })
  assert.deepEqual(node.story('tor'), ['up'])
})

test('BgpSpeaker batches routes set in one event-loop tick into one UPDATE without a delay', async () => {
  const { world, node, told } = await pair()
  const at = world.clock.monotonicMs()
  for (let n = 0; n < 500; n++) node.speaker.set(`default/${n}`, routesTo(['tor'], hostPrefix(n)))
  assert.equal(node.view('tor').session.counters.sent.update, 0)
  await node.speaker.settled() // This takes one or more event-loop ticks, but no simulated time.
  assert.equal(node.view('tor').session.counters.sent.update, 1)
  assert.equal(world.clock.monotonicMs(), at)
  await world.clock.advance(50)
  assert.deepEqual([told.routes.size, told.updates.length], [500, 1])
})

test('BgpSpeaker replaces a changed route implicitly, skips unchanged routes and withdraws removed ones', async () => {
  const { world, node, told } = await pair()
  node.speaker.set('a', routesTo(['tor'], A, { communities: [1] }))
  node.speaker.set('b', routesTo(['tor'], B, { communities: [1] }))
  await world.clock.advance(50)
  assert.equal(told.updates.length, 1)
  node.speaker.set('a', routesTo(['tor'], A, { communities: [2] }))
  await world.clock.advance(50)
  assert.deepEqual(told.routes.get(A)?.attributes.communities, [2])
  assert.deepEqual([told.updates.length, told.updates[1]?.unreach], [2, []])
  // None of these needs an UPDATE: an equal route, a route removed and re-added, and a route for an unknown peer.
  node.speaker.set('a', routesTo(['tor'], A, { communities: [2] }))
  node.speaker.set('b', [])
  node.speaker.set('b', routesTo(['tor', 'nobody'], B, { communities: [1] }))
  await world.clock.advance(50)
  assert.equal(told.updates.length, 2)
  node.speaker.set('a', [])
  await world.clock.advance(50)
  assert.deepEqual([told.prefixes, told.updates.length], [[B], 3])
})

test('BgpSpeaker resends all routes on ROUTE-REFRESH (RFC 2918) and only counts routes that it receives', async () => {
  const { world, node, told } = await pair()
  node.speaker.set('a', routesTo(['tor'], A))
  await world.clock.advance(50)
  told.routes.clear()
  told.say(REFRESH)
  await world.clock.advance(50)
  assert.deepEqual(told.prefixes, [A])
  const said = [...node.speaker.sent('tor')].map(({ prefix }) => formatCidr(prefix))
  assert.deepEqual(said, [A])
  const [update] = told.updates
  assert.ok(update)
  told.say(update)
  await world.clock.advance(50)
  assert.deepEqual(node.view('tor').received, { announced: 1, withdrawn: 0 })
})

test('draining adds the GRACEFUL_SHUTDOWN community, sets LOCAL_PREF 0 for iBGP (RFC 8326), and is reversible', async () => {
  for (const [asn, localPref, drained] of [
    [64_600, undefined, undefined],
    [64_500, 100, 0],
  ] as const) {
    const { world, node, told } = await pair({ localAsn: asn, remoteAs: 64_500 })
    node.speaker.set('a', routesTo(['tor'], A, { communities: [7] }))
    await world.clock.advance(50)
    const before = told.routes.get(A)
    assert.equal(before?.attributes.localPref, localPref)
    node.speaker.drain(true)
    node.speaker.set('b', routesTo(['tor'], B))
    await world.clock.advance(50)
    const during = told.routes.get(A)?.attributes
    assert.deepEqual([during?.communities, during?.localPref], [[7, GRACEFUL_SHUTDOWN], drained])
    assert.deepEqual(told.routes.get(B)?.attributes.communities, [GRACEFUL_SHUTDOWN])
    node.speaker.drain(false)
    await world.clock.advance(50)
    assert.deepEqual(told.routes.get(A), before)
    const updates = told.updates.length
    node.speaker.drain(false)
    await world.clock.advance(50)
    assert.equal(told.updates.length, updates)
  }
})

test('a BGP session established during a drain carries GRACEFUL_SHUTDOWN from its first UPDATE', async () => {
  const { world, node, told } = await pair()
  node.speaker.set('a', routesTo(['tor'], A))
  node.speaker.drain(true)
  await world.clock.advance(50)
  node.speaker.peerDown('tor', 'BFD')
  await world.until(() => told.log.length === 3 && told.routes.size === 1, 10_000, 'the session is re-established')
  assert.deepEqual(told.routes.get(A)?.attributes.communities, [GRACEFUL_SHUTDOWN])
  assert.equal(told.updates.length, 1)
})

test('BgpSpeaker sends well-known communities unchanged and adds none (RFC 1997, RFC 8642)', async () => {
  const { world, node, told } = await pair()
  const wellKnown = [0xffff_029a, 0xffff_ff01, 0xffff_ff02, 0xffff_ff03]
  node.speaker.set('a', routesTo(['tor'], A, { communities: wellKnown, largeCommunities: ['64500:1:2'] }))
  await world.clock.advance(50)
  const { communities, largeCommunities } = told.routes.get(A)?.attributes ?? {}
  assert.deepEqual([communities, largeCommunities], [wellKnown, ['64500:1:2']])
})

test('BgpSpeaker accepts and counts reflected routes with ORIGINATOR_ID and CLUSTER_LIST (RFC 4456)', async () => {
  const { world, node, told } = await pair({ localAsn: 64_500, remoteAs: 64_500 })
  node.speaker.set('a', routesTo(['tor'], A))
  await world.clock.advance(50)
  const [update] = told.updates
  assert.ok(update)
  told.say({ ...update, attributes: { ...update.attributes, originatorId: 0x0a_00_00_07, clusterList: [1, 2] } })
  await world.clock.advance(50)
  const { received, session } = node.view('tor')
  assert.deepEqual([received, session.counters.flaws], [{ announced: 1, withdrawn: 0 }, 0])
  assert.deepEqual(node.story('tor'), ['up'])
})

test("BgpSpeaker updates next hops when the node's addresses change, and sends nothing if they are unchanged", async () => {
  const { world, node, told } = await pair()
  node.speaker.set('a', routesTo(['tor'], A))
  await world.clock.advance(50)
  node.speaker.addressesChanged()
  await world.clock.advance(50)
  assert.deepEqual([told.updates.length, told.routes.get(A)?.nextHops], [1, [NODE]])
  node.own = { ...node.own, ipv4: parseIp('10.0.0.9') ?? null }
  node.speaker.addressesChanged()
  await world.clock.advance(50)
  assert.deepEqual([told.updates.length, told.routes.get(A)?.nextHops], [2, ['10.0.0.9']])
  node.own = { ...node.own, ipv4: null }
  node.speaker.addressesChanged()
  await world.clock.advance(50)
  assert.deepEqual(told.prefixes, [])
  assert.deepEqual(
    [...node.speaker.held('tor')].map(({ why }) => why),
    ['noNextHop'],
  )
})

test('with three nodes and two routers, each router receives its planned routes from every node', async () => {
  const world = new SpeakerWorld()
  const addresses = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
  const routers = [await Router.at(world, '10.0.1.1', addresses), await Router.at(world, '10.0.1.2', addresses)]
  const setups = routers.map(({ address }, at) => setupOf(`tor${at}`, address))
  const nodes = addresses.map((address) => new NodeUnderTest(world, address))
  for (const { speaker } of nodes) {
    speaker.set('a', routesTo(['tor0', 'tor1'], A))
    speaker.set('b', routesTo(['tor1'], B))
    speaker.planned()
    speaker.configure(setups)
  }
  const has = (router: Router | undefined, expected: readonly string[]): boolean =>
    addresses.every((node) => router?.of(node).prefixes.join() === expected.join())
  await world.until(() => has(routers[0], [A]) && has(routers[1], [A, B]), 10_000, 'all routes are received')
  await Promise.all(nodes.map(({ speaker }) => speaker.settled()))
  const hops = addresses.map((node) => routers[1]?.of(node).routes.get(B)?.nextHops)
  assert.deepEqual(hops, [['10.0.0.1'], ['10.0.0.2'], ['10.0.0.3']])
  for (const router of routers) for (const node of addresses) assert.deepEqual(router.of(node).endsOfRib, ['ipv4'])
})

test('BgpSpeaker.close sends the shutdown communication and leaves no timers or dials after 2 s', async () => {
  const { world, node, told } = await pair()
  const closing = node.speaker.close(() => ({ kind: 'drain', text: 'node1 is being replaced' }))
  await world.clock.advance(2000)
  await closing
  const why = 'the peer says: Cease: administrative shutdown ("node1 is being replaced")'
  assert.deepEqual(told.log, ['up', `down: ${why}`])
  assert.deepEqual(node.story('tor'), ['up', 'down: drained by us: node1 is being replaced'])
  await node.speaker.settled()
  const dials = node.sockets.dials.length
  await world.clock.advance(600_000)
  assert.deepEqual([node.sockets.dials.length, world.clock.waiting], [dials, 0])
})
