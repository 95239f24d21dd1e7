// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BGP graceful shutdown (RFC 8326): a node that is leaving shifts its traffic away first, and a node that stays
 * withdraws nothing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../src/lib/object.ts'
import type { RouterSession } from './bgp-speaker-world.ts'
import {
  communitiesOf,
  connected,
  DRAIN_MS,
  GSHUT,
  iris1,
  lastOf,
  NODE,
  OUR_ASN,
  PeeringNode,
  PeeringWorld,
  PREFIX,
  SPINE,
  service,
  spinePeer,
  THEIR_ASN,
  TOR,
  torPeer,
} from './peering-world.ts'

const EXCLUDED = iris1({ 'node.kubernetes.io/exclude-from-external-load-balancers': '' })
const deleted = (): KubeObject => {
  const { metadata, ...rest } = iris1()
  return { ...rest, metadata: { ...metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } }
}
const tainted = (key: string): KubeObject => ({ ...iris1(), spec: { taints: [{ key, effect: 'NoSchedule' }] } })
const shuttingDown = (): KubeObject =>
  iris1(
    {},
    { conditions: [{ type: 'Ready', status: 'False', reason: 'KubeletNotReady', message: 'node is shutting down' }] },
  )

const isDraining = (session: RouterSession) => communitiesOf(session).includes(GSHUT)
/** Returns, for each UPDATE that advertised routes, whether it carried the GRACEFUL_SHUTDOWN community. */
const told = (session: RouterSession): boolean[] =>
  session.updates
    .filter(({ reach }) => reach.length > 0)
    .map(({ attributes }) => attributes.communities?.includes(GSHUT) ?? false)

const drained = (): KubeObject => {
  const { metadata, ...rest } = iris1()
  return { ...rest, metadata: { ...metadata, annotations: { 'metallb.io/drain': 'new kernel' } } }
}

const LEAVING: readonly (readonly [string, () => KubeObject])[] = [
  ['has the exclude label', () => EXCLUDED],
  ['is being deleted', deleted],
  ['is drained', drained],
  ['is shutting down', shuttingDown],
]
for (const [name, object] of LEAVING) {
  test(`a node that ${name} sends GRACEFUL_SHUTDOWN for the drain time, withdraws its routes and closes the session`, async () => {
    const { world, node, tor } = await connected()
    world.api.apply(object())
    await world.until(() => isDraining(tor), 50, 'the router has received GRACEFUL_SHUTDOWN')
    await world.pass(DRAIN_MS - 100)
    assert.deepEqual(tor.prefixes, [PREFIX])
    await world.until(() => tor.prefixes.length === 0, 200, 'the route is withdrawn')
    assert.equal(tor.updates.at(-1)?.unreach.length, 1, 'the route must be withdrawn explicitly')
    assert.deepEqual(told(tor), [false, true], 'the route must not be re-advertised without GRACEFUL_SHUTDOWN')
    await world.until(
      () => /administrative shutdown.*metallb: node iris1 is/.test(lastOf(tor)),
      100,
      'the session is closed',
    )
    await world.pass(120_000)
    assert.equal(tor.log.length, 2, 'the speaker must not dial again')
    assert.deepEqual(
      [...node.peering.readings.peers()].map(({ withheld }) => withheld?.reason),
      ['nodeLeaving'],
    )
    assert.ok((await node.stop()) < 10, 'stopping must not wait for another drain')
  })
}

/** A Service with policy Local whose only endpoint is on iris1, so that no other node can announce it. */
const LAST = service('web', ['192.0.2.1'], { externalTrafficPolicy: 'Local' })
/** The same Service with policy Local, with endpoints on both iris1 and iris2. */
const SERVED_TWICE = LAST.map((object) =>
  object.kind === 'EndpointSlice'
    ? { ...object, endpoints: ['iris1', 'iris2'].map((nodeName) => ({ addresses: ['10.244.0.9'], nodeName })) }
    : object,
)

for (const [name, object] of [
  ['marked by an autoscaler', () => tainted('ToBeDeletedByClusterAutoscaler')],
  ['being deleted', deleted],
  ['drained', drained],
  ['shutting down', shuttingDown],
] as const) {
  test(`a node that is ${name} keeps announcing routes that no other node can, until the speaker stops`, async () => {
    const { world, node, tor } = await connected({}, {}, { objects: [...LAST, ...service('other', ['192.0.2.2'])] })
    await world.until(() => tor.prefixes.length === 2, 100, 'the router has both routes')
    world.api.apply(object())
    await world.pass(DRAIN_MS + 60_000)
    assert.deepEqual([tor.prefixes, isDraining(tor), tor.log], [[PREFIX], true, ['up']])
    assert.ok((await node.stop()) < 200, 'stopping must not wait for a drain that has already finished')
    assert.match(lastOf(tor), /administrative shutdown.*metallb: node iris1 is/)
  })
}

test('a drained node reports when the drain is complete, and which Services no other node can announce', async () => {
  const { world, node, tor } = await connected({}, {}, { objects: [...LAST, ...service('other', ['192.0.2.2'])] })
  await world.until(() => tor.prefixes.length === 2, 100, 'the router has both routes')
  world.api.apply(drained())
  await world.pass(DRAIN_MS - 100)
  assert.deepEqual(node.drained, [])
  await world.pass(200)
  const kept = 'node iris1 is drained (new kernel), but goes on announcing what no other node can: default/web'
  assert.deepEqual(node.drained, [kept])
  world.api.apply(...SERVED_TWICE)
  await world.pass(1000)
  assert.deepEqual(node.drained, [kept, 'node iris1 is drained (new kernel) and announces nothing'])
})

test('a leaving node closes its BGP session when another node can announce its last route, and reopens it if that changes', async () => {
  const { world, node, tor } = await connected({}, {}, { objects: LAST })
  world.api.apply(tainted('ToBeDeletedByClusterAutoscaler'))
  await world.pass(DRAIN_MS + 1000)
  assert.deepEqual(tor.prefixes, [PREFIX])
  world.api.apply(...SERVED_TWICE)
  await world.until(() => /administrative shutdown/.test(lastOf(tor)), 200, 'the session is closed')
  assert.equal(tor.updates.at(-1)?.unreach.length, 1, 'the route must be withdrawn before the session closes')
  world.api.apply(...LAST)
  await world.until(() => tor.prefixes.length === 1, 1000, 'the router has the route again')
  assert.ok(isDraining(tor))
  await node.stop()
})

test('a node with the exclude label also withdraws routes that no other node can announce', async () => {
  const { world, node, tor } = await connected({}, {}, { objects: LAST })
  world.api.apply(EXCLUDED)
  await world.until(() => tor.prefixes.length === 0, DRAIN_MS + 200, 'the route is withdrawn')
  await node.stop()
})

test('a drain also sets LOCAL_PREF to 0 on iBGP sessions', async () => {
  const { world, node, tor } = await connected({ peerASN: OUR_ASN }, { localAsn: OUR_ASN })
  assert.equal(tor.routes.get(PREFIX)?.attributes.localPref, 100)
  world.api.apply(EXCLUDED)
  await world.until(() => isDraining(tor), 50, 'the router has received GRACEFUL_SHUTDOWN')
  assert.equal(tor.routes.get(PREFIX)?.attributes.localPref, 0)
  await node.stop()
})

test('removing the exclude label during a drain restores the original routes', async () => {
  const { world, node, tor } = await connected()
  world.api.apply(EXCLUDED)
  await world.pass(1000)
  world.api.apply(iris1())
  await world.until(
    () => tor.prefixes.length === 1 && !isDraining(tor),
    100,
    'the route no longer carries GRACEFUL_SHUTDOWN',
  )
  await world.pass(2 * DRAIN_MS)
  assert.deepEqual([tor.prefixes, told(tor), tor.log], [[PREFIX], [false, true, false], ['up']])
  await node.stop()
})

test('removing the exclude label after a drain re-establishes the session with the original routes', async () => {
  const { world, node, tor } = await connected()
  world.api.apply(EXCLUDED)
  await world.pass(DRAIN_MS + 1000)
  assert.match(lastOf(tor), /administrative shutdown/)
  world.api.apply(iris1())
  await world.until(() => tor.prefixes.length === 1, 1000, 'the router has the route')
  await world.pass(2 * DRAIN_MS)
  assert.deepEqual([told(tor), lastOf(tor), tor.log.length], [[false], 'up', 3])
  await node.stop()
})

test('removing the exclude label while the Cease is in flight re-establishes the session', async () => {
  for (const waitMs of [1, 2, 5, 10, 20, 50]) {
    const { world, node, tor } = await connected()
    world.api.apply(EXCLUDED)
    await world.until(() => tor.prefixes.length === 0, DRAIN_MS + 200, 'the route is withdrawn')
    await world.pass(waitMs)
    world.api.apply(iris1())
    await world.until(
      () => lastOf(tor) === 'up' && tor.prefixes.length === 1,
      1000,
      `the session is up again after a delay of ${waitMs} ms`,
    )
    await node.stop()
  }
})

test('a drain also withdraws a route whose address is no longer in any pool', async () => {
  const { world, node, tor } = await connected()
  world.api.delete('IPAddressPool', 'metallb-system', 'v4')
  await world.pass(1000)
  assert.deepEqual(tor.prefixes, [PREFIX], 'the route must stay after its pool is deleted')
  world.api.apply(EXCLUDED)
  await world.until(() => isDraining(tor), 50, 'the router has received GRACEFUL_SHUTDOWN')
  await world.until(() => tor.prefixes.length === 0, DRAIN_MS + 200, 'the route is withdrawn')
  await node.stop()
})

test('Services created during a drain are announced with GRACEFUL_SHUTDOWN', async () => {
  const { world, node, tor } = await connected()
  world.api.apply(EXCLUDED)
  await world.pass(500)
  world.api.apply(...service('new', ['192.0.2.2']))
  await world.until(() => tor.prefixes.length === 2, 100, 'the router has the new route')
  assert.ok(communitiesOf(tor, '192.0.2.2/32').includes(GSHUT))
  await world.pass(DRAIN_MS)
  assert.deepEqual(tor.prefixes, [])
  await node.stop()
})

test('a BGP session established during a drain receives its routes with GRACEFUL_SHUTDOWN', async () => {
  const { world, node, tor } = await connected()
  const router = await world.router(SPINE)
  world.api.apply(EXCLUDED)
  await world.until(() => isDraining(tor), 50, 'the drain has started')
  world.api.apply(spinePeer())
  const spine = router.of(NODE)
  await world.until(() => spine.prefixes.length === 1, DRAIN_MS - 500, 'the other router has the route')
  assert.deepEqual(told(spine), [true])
  await node.stop()
})

for (const [name, object] of [
  ['cordoned', { ...iris1(), spec: { unschedulable: true } }],
  ['tainted', tainted('node.kubernetes.io/unschedulable')],
] as const) {
  test(`a node that is only ${name} withdraws no BGP routes`, async () => {
    const { world, node, tor } = await connected()
    world.api.apply(object)
    await world.pass(2 * DRAIN_MS)
    assert.deepEqual([tor.prefixes, told(tor), tor.log], [[PREFIX], [false], ['up']])
    await node.stop()
  })
}

test('with --ignore-exclude-lb, the exclude label does not drain the node', async () => {
  const { world, node, tor } = await connected({}, {}, { ignoreExcludeLabel: true })
  world.api.apply(EXCLUDED)
  await world.pass(2 * DRAIN_MS)
  assert.deepEqual([tor.prefixes, told(tor)], [[PREFIX], [false]])
  await node.stop()
})

test('with --bgp-drain-time 0, routes are withdrawn immediately', async () => {
  const { world, node, tor } = await connected({}, {}, { drainMs: 0 })
  world.api.apply(EXCLUDED)
  await world.until(() => tor.prefixes.length === 0, 50, 'the route is withdrawn')
  assert.deepEqual(told(tor), [false])
  await node.stop()
})

test('a speaker that starts on an excluded node advertises no routes', async () => {
  const { world, node, tor } = await startedOn(EXCLUDED)
  await world.until(() => lastOfOr(tor) === 'up', 60_000, 'the session is up')
  await world.pass(2 * DRAIN_MS)
  assert.deepEqual(told(tor), [])
  assert.ok((await node.stop()) < 10, 'stopping must not wait for a drain')
})

test('a speaker advertises no routes if its Node appears late and is excluded', async () => {
  const world = new PeeringWorld(torPeer())
  world.api.delete('Node', '', 'iris1')
  const tor = (await world.router(TOR)).of(NODE)
  const node = await new PeeringNode(world).start()
  world.api.apply(EXCLUDED)
  await world.until(() => lastOfOr(tor) === 'up', 60_000, 'the session is up')
  await world.pass(2 * DRAIN_MS)
  assert.deepEqual(told(tor), [])
  await node.stop()
})

async function startedOn(object: KubeObject) {
  const world = new PeeringWorld(torPeer(), object)
  const tor = (await world.router(TOR)).of(NODE)
  return { world, tor, node: await new PeeringNode(world).start() }
}

const lastOfOr = (session: RouterSession) => session.log.at(-1) ?? ''

test('on SIGTERM, the speaker sends GRACEFUL_SHUTDOWN for the drain time and closes with a shutdown communication', async () => {
  const { world, node, tor } = await connected()
  const stopped = node.stop()
  await world.until(() => isDraining(tor), 100, 'the router has received GRACEFUL_SHUTDOWN')
  const tookMs = await stopped
  assert.ok(tookMs >= DRAIN_MS && tookMs < DRAIN_MS + 200, `${tookMs} ms`)
  assert.match(lastOf(tor), /administrative shutdown.*the speaker stops/)
  assert.deepEqual(told(tor), [false, true])
})

test('a BGP session established after SIGTERM also receives GRACEFUL_SHUTDOWN', async () => {
  const world = new PeeringWorld(torPeer(), spinePeer({ connectTime: '1s' }))
  const tor = (await world.router(TOR)).of(NODE)
  const node = await new PeeringNode(world).start()
  await world.until(() => tor.prefixes.length === 1, 60_000, 'one router has the route')
  const spine = (await world.router(SPINE)).of(NODE)
  const stopped = node.stop()
  await world.until(() => spine.prefixes.length === 1, DRAIN_MS - 100, 'the other router has the route')
  assert.deepEqual(told(spine), [true])
  await stopped
})

test('SIGTERM during a drain waits only for the remaining drain time', async () => {
  const { world, node, tor } = await connected()
  world.api.apply(EXCLUDED)
  await world.pass(2000)
  const tookMs = await node.stop()
  assert.ok(tookMs >= DRAIN_MS - 2100 && tookMs <= DRAIN_MS - 1800, `${tookMs} ms`)
  assert.match(lastOf(tor), /administrative shutdown.*iris1 is excluded/)
  assert.deepEqual(told(tor), [false, true])
})

test('on SIGTERM, the speaker stops immediately if no router has a route', async () => {
  const world = new PeeringWorld(torPeer())
  const node = await new PeeringNode(world).start()
  await world.pass(5000)
  assert.equal(await node.stop(), 0)
})

test('stopping the BGP sessions twice drains only once', async () => {
  const { world, node, tor } = await connected({ gracefulRestart: { enabled: true } }, RESTARTABLE, {
    isRemoved: async () => true,
  })
  const all = Promise.all([node.peering.stop(), node.peering.stop()])
  await world.until(() => isDraining(tor), 100, 'the router has received GRACEFUL_SHUTDOWN')
  await world.pass(DRAIN_MS + 100)
  await all
  assert.deepEqual(told(tor), [false, true])
})

const RESTARTABLE = { gracefulRestart: { restartSeconds: 120 } }
const RESTART = { gracefulRestart: { enabled: true } }

test('on SIGTERM with graceful restart, the speaker sends no NOTIFICATION and the router keeps the routes', async () => {
  const { node, tor } = await connected(RESTART, RESTARTABLE, { isRemoved: async () => false })
  assert.ok((await node.stop()) < 100)
  assert.doesNotMatch(lastOf(tor), /the peer says/)
  assert.deepEqual(told(tor), [false])
  assert.deepEqual(tor.session.view().stale, ['ipv4'])
})

test('on SIGTERM with graceful restart, the speaker drains and sends a Hard Reset if its DaemonSet is being deleted', async () => {
  const { node, tor } = await connected(RESTART, RESTARTABLE, { isRemoved: async () => true })
  const tookMs = await node.stop()
  assert.ok(tookMs >= DRAIN_MS, `${tookMs} ms`)
  assert.match(lastOf(tor), /DaemonSet of the speakers is being deleted/)
  assert.deepEqual([told(tor), tor.session.view().stale], [[false, true], []])
})

test('on SIGTERM with graceful restart, the speaker drains if its Node is being deleted', async () => {
  const { world, node, tor } = await connected(RESTART, RESTARTABLE)
  world.api.apply(deleted())
  await world.pass(100)
  const tookMs = await node.stop()
  assert.ok(tookMs >= DRAIN_MS - 200, `${tookMs} ms`)
  assert.match(lastOf(tor), /iris1 is being deleted/)
})

test('on SIGTERM, the speaker drains only the peers without graceful restart', async () => {
  const world = new PeeringWorld(torPeer(RESTART), spinePeer())
  const tor = (await world.router(TOR, RESTARTABLE)).of(NODE)
  const spine = (await world.router(SPINE, { localAsn: THEIR_ASN })).of(NODE)
  const node = await new PeeringNode(world).start()
  await world.until(
    () => [tor, spine].every(({ prefixes }) => prefixes.length === 1),
    60_000,
    'both routers have the route',
  )
  const stopped = node.stop()
  await world.until(() => isDraining(spine), 100, 'the peer without graceful restart has received GRACEFUL_SHUTDOWN')
  const tookMs = await stopped
  assert.ok(tookMs >= DRAIN_MS, `${tookMs} ms`)
  assert.deepEqual([told(tor), told(spine)], [[false], [false, true]])
  assert.deepEqual([tor.session.view().stale, spine.session.view().stale], [['ipv4'], []])
})
