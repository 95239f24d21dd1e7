// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how BFD affects BGP sessions: it closes them on a path failure and speeds up reconnection, and does not disturb
 * them otherwise.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '../../src/bfd/codec.ts'
import type { Link } from '../../src/lib/net.ts'
import type { KubeObject } from '../../src/lib/object.ts'
import { profile } from '../model/objects.ts'
import * as bfd from './bfd-routers.ts'
import type { Router as BgpRouter, RouterSession } from './bgp-speaker-world.ts'
import { ETH0, lastOf, NODE, OUR_ASN, PeeringNode, PeeringWorld, PREFIX, TOR, torPeer } from './peering-world.ts'

/** BFD timers of the tests: an interval of 100 ms and a detect multiplier of 3. */
const FAST = { transmitInterval: 100, receiveInterval: 100, detectMultiplier: 3 }
const DETECT_MS = 300
const fast = (spec: object = {}): KubeObject => profile('fast', { ...FAST, ...spec })
const WITH_BFD = { bfdProfile: 'fast' }
/** Builds the BFD session configuration for the router's side. */
const theirs = (fields: object = {}) => bfd.need(NODE, {}, { local: TOR, ...fields })

type Scene = Readonly<{
  world: PeeringWorld
  node: PeeringNode
  tor: RouterSession
  router: BgpRouter
  far: bfd.Router
}>

/** Starts a node and a router. The router's BFD stays inactive until the test calls `configure`. */
async function scene(spec: object = {}, config: object = {}, ...more: readonly KubeObject[]): Promise<Scene> {
  const world = new PeeringWorld(fast(), torPeer({ ...WITH_BFD, ...spec }), ...more)
  const router = await world.router(TOR, config)
  const far = world.bfdRouter(TOR)
  const node = await new PeeringNode(world).start()
  return { world, node, tor: router.of(NODE), router, far }
}

/** Starts a node and a router, and waits until both BGP and BFD are up. */
async function watched(spec: object = {}, config: object = {}, ...more: readonly KubeObject[]): Promise<Scene> {
  const all = await scene(spec, config, ...more)
  all.far.configure(theirs())
  const isUp = () => all.node.bfdStates().includes('Up') && all.tor.prefixes.includes(PREFIX)
  await all.world.until(isUp, 60_000, 'BGP and BFD are up')
  return all
}

/** Reports whether the router's second BGP session is established and has the route. */
const isBack = ({ log, prefixes }: RouterSession) =>
  log.filter((line) => line === 'up').length === 2 && prefixes.includes(PREFIX)

/** Drops all BFD packets between the node and the router, while TCP still passes. */
const cut = ({ world }: Scene) => world.datagrams.partition([NODE], [TOR])
/** Drops all BFD and BGP traffic between the node and the router. */
const unplug = (all: Scene) => {
  cut(all)
  all.world.bgp.network.partition([NODE], [TOR])
}

test('a BFD failure closes the BGP session with Cease/BFD Down within the detection time, and recovery reconnects it', async () => {
  const all = await watched()
  const { world, node, tor } = all
  cut(all)
  await world.until(() => !node.isUp(), DETECT_MS + 50, 'the session is closed')
  await world.pass(20)
  assert.match(tor.log.join('\n'), /down: the peer says: Cease: BFD down/i)
  assert.match(node.story.join('\n'), /down tor: BFD: /)
  world.datagrams.heal()
  await world.until(() => node.bfdStates().includes('Up') && isBack(tor), 5000, 'BGP and BFD are up again')
  await node.stop()
})

test('BGP reconnects without waiting for connectTime when BFD comes up', async () => {
  const all = await watched({ connectTime: '600s' })
  const { world, node, tor } = all
  world.bgp.network.partition([NODE], [TOR])
  cut(all)
  await world.pass(300_000)
  assert.equal(node.isUp(), false)
  world.bgp.network.heal()
  world.datagrams.heal()
  await world.until(() => node.bfdStates().includes('Up'), 3000, 'BFD is up')
  await world.until(() => isBack(tor), 3000, 'BGP is re-established')
  await node.stop()
})

test('without strictStart, BGP comes up while BFD is down', async () => {
  const { world, node, tor } = await scene()
  await world.until(() => tor.prefixes.includes(PREFIX), 10_000, 'the router has the route')
  assert.deepEqual(node.bfdStates(), ['Down'])
  await node.stop()
})

test('with strictStart, BGP dials only while BFD is up', async () => {
  const all = await scene({}, {}, fast({ strictStart: true }))
  const { world, node, tor, far } = all
  await world.pass(10_000)
  assert.deepEqual([node.sockets.dials.length, node.state()], [0, 'waitsForBfd'])
  far.configure(theirs())
  await world.until(() => tor.prefixes.includes(PREFIX), 4000, 'the router has the route')
  await world.pass(DETECT_MS)
  cut(all)
  await world.until(() => node.state() === 'waitsForBfd' && !node.isUp(), DETECT_MS + 50, 'the session is closed')
  const dials = node.sockets.dials.length
  await world.pass(30_000)
  assert.equal(node.sockets.dials.length, dials)
  world.datagrams.heal()
  await world.until(() => isBack(tor), 4000, 'the router has the route again')
  await node.stop()
})

test('BGP stays up when the router disables BFD', async () => {
  const { world, node, tor, far } = await watched()
  far.configure()
  await world.until(() => !node.bfdStates().includes('Up'), 1000, 'BFD is down on the node')
  await world.pass(10_000)
  assert.deepEqual([node.story, tor.log], [['up tor'], ['up']])
  await node.stop()
})

test('a late BFD timeout does not close a BGP session that the router has already re-established', async () => {
  const { world, node, tor, far } = await watched()
  world.datagrams.setLoss(NODE, TOR, 1)
  await world.until(() => far.isUp === false, DETECT_MS + 50, "the router's BFD is down")
  world.datagrams.setLoss(NODE, TOR, 0)
  tor.session.stop({ kind: 'drain', text: '' })
  tor.session.start()
  await world.until(() => node.ups() === 2, 200, 'BGP is re-established')
  assert.deepEqual(node.bfdStates(), ['Up'], 'the node must not have detected the BFD failure yet')
  await world.until(() => !node.bfdStates().includes('Up'), DETECT_MS, 'BFD is down')
  await world.until(() => node.bfdStates().includes('Up') && far.isUp === true, 3000, 'BFD is up again')
  await world.pass(5000)
  assert.deepEqual([node.isUp(), node.ups()], [true, 2])
  await node.stop()
})

/** Re-establishes BGP and blocks BFD before its next packet. This also happens when FRR replaces its BFD session. */
async function silentAfterBgp(): Promise<Scene> {
  const all = await watched()
  await all.world.pass(2000)
  cut(all)
  all.tor.session.stop({ kind: 'drain', text: '' })
  all.tor.session.start()
  await all.world.until(() => all.node.ups() === 2, 150, 'BGP is re-established')
  return all
}

test('a path failure right after BGP is established closes the session within a second, because TCP also fails', async () => {
  const all = await silentAfterBgp()
  unplug(all)
  await all.world.until(() => !all.node.isUp(), 1000, 'the session is closed')
  assert.match(all.node.story.at(-1) ?? '', /down tor: BFD: nothing was heard/)
  await all.node.stop()
})

test('a brief BFD outage right after BGP is established does not close the session while TCP works', async () => {
  const { world, node } = await silentAfterBgp()
  await world.pass(1200)
  world.datagrams.heal()
  await world.pass(5000)
  assert.deepEqual([node.isUp(), node.ups(), node.bfdStates()], [true, 2, ['Up']])
  await node.stop()
})

const without = (...addresses: readonly string[]) => ({
  ...ETH0,
  addresses: ETH0.addresses.filter(({ address }) => !addresses.includes(address)),
})
const GONE: readonly (readonly [string, object, readonly Link[]])[] = [
  ['the carrier is lost', {}, [{ ...ETH0, carrier: false }]],
  ['the local address of an eBGP session is removed', {}, [without(NODE)]],
  ['the local address of an iBGP session is removed', { peerASN: OUR_ASN }, [without(NODE)]],
  ['the sourceAddress is removed', { sourceAddress: NODE }, [without(NODE)]],
  ['the interface is deleted', {}, []],
]
for (const [name, spec, links] of GONE) {
  test(`the BGP session closes within the BFD detection time when ${name}`, async () => {
    const all = await watched(spec, 'peerASN' in spec ? { localAsn: OUR_ASN } : {})
    const { world, node } = all
    unplug(all)
    node.links.replace(links)
    await world.until(() => !node.isUp(), DETECT_MS + 50, 'the session is closed')
    assert.match(node.story.join('\n'), name.includes('carrier') ? /down tor: BFD: / : /down tor: .* no longer has/)
    world.datagrams.heal()
    world.bgp.network.heal()
    node.links.replace([ETH0])
    await world.until(() => node.isUp() && node.bfdStates().join() === 'Up', 60_000, 'BGP and BFD are up again')
    await node.stop()
  })
}

for (const [name, links] of [
  ['the carrier is lost', [{ ...ETH0, carrier: false }]],
  ['the interface is recreated', [{ ...ETH0, index: 9 }]],
] as const) {
  test(`the BGP session still closes after 3 s if ${name} while the router's BFD restarts`, async () => {
    const all = await watched()
    const { world, node, far } = all
    const up = far.said.at(-1)?.packet
    assert.ok(up)
    far.forge(NODE, encode({ ...up, state: 'Down', diag: 'neighborDown' }))
    await world.until(() => !node.bfdStates().includes('Up'), 50, "the router's BFD has restarted")
    cut(all)
    node.links.replace(links)
    await world.pass(2900)
    assert.equal(node.isUp(), true, 'the session must stay up during the grace period')
    await world.until(() => !node.isUp(), 200, 'the session is closed')
    assert.match(node.story.join('\n'), /down tor: BFD: the peer says it is down/)
    await node.stop()
  })
}

test('a recreated interface with the same name gets a new BFD session', async () => {
  const all = await watched()
  const { world, node } = all
  const before = [...node.peering.readings.bfd()][0]?.localDiscriminator
  cut(all)
  node.links.replace([{ ...ETH0, index: 9 }])
  await world.until(() => !node.isUp(), DETECT_MS + 50, 'the session is closed')
  world.datagrams.heal()
  await world.until(() => node.bfdStates().join() === 'Up', 5000, 'BFD is up')
  assert.notEqual([...node.peering.readings.bfd()][0]?.localDiscriminator, before)
  await node.stop()
})

test('deleting the last BFDProfile ends BFD and keeps the BGP session', async () => {
  const { world, node, tor, far } = await watched()
  world.api.apply(torPeer())
  world.api.delete('BFDProfile', 'metallb-system', 'fast')
  await world.pass(10_000)
  assert.deepEqual([node.bfdStates(), node.story, tor.log], [[], ['up tor'], ['up']])
  assert.deepEqual(
    [far.isUp, far.reports.slice(1)],
    [false, []],
    'the router must not treat the end of BFD as a failure',
  )
  await node.stop()
})

test('changing a BFDProfile renegotiates the intervals without resetting BFD or BGP', async () => {
  const { world, node, tor, far } = await watched()
  world.api.apply(fast({ transmitInterval: 200, receiveInterval: 200, detectMultiplier: 5 }))
  await world.pass(10_000)
  const [view] = [...node.peering.readings.bfd()]
  assert.deepEqual([node.story, tor.log, far.reports], [['up tor'], ['up'], ['up peer']])
  assert.equal(far.view.localDiscriminator, view?.remoteDiscriminator)
  await node.stop()
})

test('two BGPPeers with the same address share one BFD session, whose failure closes BGP', async () => {
  const second = torPeer({ ...WITH_BFD, peerPort: 1179 }, 'second')
  const all = await watched({}, {}, second)
  const { world, node } = all
  assert.equal([...node.peering.readings.bfd()].length, 1)
  assert.deepEqual([...node.peering.readings.bfd()][0]?.names, ['second', 'tor'])
  cut(all)
  await world.until(() => !node.isUp(), DETECT_MS + 50, 'the session is closed')
  await node.stop()
})

test('the BFD fast path is not started if no BGPPeer has a bfdProfile', async () => {
  const world = new PeeringWorld(fast(), torPeer())
  const node = await new PeeringNode(world).start()
  await world.pass(5000)
  assert.equal(node.hasReflex, false)
  await node.stop()
})

for (const [name, spec, link] of [
  ['a BGPPeer uses single-hop BFD by default', {}, 'eth0'],
  ['a BGPPeer with ebgpMultiHop uses multihop BFD', { ebgpMultiHop: true }, null],
  [
    'an iBGP peer that is not directly connected uses multihop BFD',
    { peerASN: OUR_ASN, peerAddress: '198.51.100.1' },
    null,
  ],
] as const) {
  test(name, async () => {
    const { world, node } = await scene(spec)
    await world.pass(100)
    assert.deepEqual(
      [...node.peering.readings.bfd()].map((view) => view.link),
      [link],
    )
    await node.stop()
  })
}

const isDown = (session: RouterSession) => lastOf(session) !== 'up'

test('stopping the speaker is not reported as a BFD failure by either side', async () => {
  const { node, tor, far, world } = await watched()
  const lines = node.lines.length
  far.reports.splice(0)
  const stopped = node.stop()
  await world.until(() => isDown(tor), 5000, "the router's session is down")
  far.configure()
  await stopped
  await world.pass(1000)
  assert.deepEqual(
    node.lines.slice(lines).filter((line) => /"level":"warn".*bfd/.test(line)),
    [],
  )
  assert.deepEqual(far.reports, [])
})

const RESTART = { gracefulRestart: { enabled: true } }
const RESTARTABLE = { gracefulRestart: { restartSeconds: 120 } }

test('with graceful restart negotiated, a BFD failure sends a Hard Reset so that the router keeps no stale routes', async () => {
  const all = await watched(RESTART, RESTARTABLE)
  const { world, node, tor } = all
  cut(all)
  await world.until(() => lastOf(tor) !== 'up', DETECT_MS + 50, 'the session is closed')
  assert.match(lastOf(tor), /BFD down/i)
  assert.deepEqual(tor.session.view().stale, [])
  await node.stop()
})

/** Restarts the router gracefully and waits until the session is re-established, without End-of-RIB from the router. */
async function restarted(all: Scene): Promise<void> {
  const { world, node, tor } = all
  tor.session.stop({ kind: 'handover', text: '' })
  tor.session.start()
  await world.until(() => node.ups() === 2, 60_000, 'the session is re-established')
  assert.deepEqual(staleOf(node), ['ipv4'], 'routes must stay stale until End-of-RIB')
  await world.pass(DETECT_MS)
}
const staleOf = (node: PeeringNode) => [...node.peering.readings.peers()][0]?.session.stale
const isBfdUp = (node: PeeringNode) => node.bfdStates().includes('Up')

test("a BFD failure (C=0) right after a router's graceful restart is tolerated once, and a later one closes the session", async () => {
  const all = await watched(RESTART, RESTARTABLE)
  const { world, node } = all
  await restarted(all)
  cut(all)
  await world.until(() => !isBfdUp(node), DETECT_MS + 50, 'BFD is down')
  await world.pass(1000)
  assert.deepEqual([node.isUp(), node.ups()], [true, 2])
  world.datagrams.heal()
  await world.until(() => isBfdUp(node), 5000, 'BFD is up again')
  await world.pass(20_000)
  assert.deepEqual([node.isUp(), node.ups(), staleOf(node)], [true, 2, ['ipv4']])
  unplug(all)
  await world.until(
    () => !node.isUp(),
    DETECT_MS + 50,
    'the second BFD failure closes the session, even before End-of-RIB',
  )
  assert.match(node.story.at(-1) ?? '', /down tor: BFD: /)
  await node.stop()
})

for (const [name, isSaid, limitMs] of [
  ['the router sends End-of-RIB', true, 1000],
  ['the grace period expires', false, 11_000],
] as const) {
  test(`if BFD (C=0) stays down after a router's graceful restart, the session closes when ${name}`, async () => {
    const all = await watched(RESTART, RESTARTABLE)
    const { world, node, tor } = all
    await restarted(all)
    if (isSaid) cut(all)
    else unplug(all)
    await world.until(() => !isBfdUp(node), DETECT_MS + 50, 'BFD is down')
    await world.pass(1000)
    assert.equal(node.isUp(), true)
    if (isSaid) tor.say({ type: 'update', reach: [], unreach: [], attributes: {}, endOfRib: 'ipv4', flaw: null })
    await world.until(() => !node.isUp(), limitMs, 'the session is closed')
    assert.match(node.story.at(-1) ?? '', /down tor: BFD: /)
    await node.stop()
  })
}

/** Sends a last BFD packet with the Control Plane Independent (C) bit from the router, and then blocks BFD. */
async function cutIndependent(all: Scene): Promise<void> {
  const { world, node, far } = all
  const last = far.said.at(-1)?.packet
  assert.ok(last)
  far.forge(NODE, encode({ ...last, controlPlaneIndependent: true }))
  const isHeard = () => [...node.peering.readings.bfd()][0]?.remoteControlPlaneIndependent === true
  await world.until(isHeard, 50, 'the C bit is received')
  cut(all)
}

// RFC 5882 §4.3.1 and §4.3.2.
for (const [bit, cutOff, stale] of [
  ['C=1 aborts the restart', cutIndependent, []],
  ['C=0 keeps the stale routes', cut, ['ipv4']],
] as const) {
  test(`while a router restarts gracefully, a BFD failure with ${bit}`, async () => {
    const all = await watched(RESTART, RESTARTABLE)
    const { world, node, tor } = all
    tor.session.stop({ kind: 'handover', text: '' })
    await world.until(() => !node.isUp(), 1000, 'the session is down')
    assert.deepEqual([staleOf(node), isBfdUp(node)], [['ipv4'], true])
    await cutOff(all)
    await world.until(() => !isBfdUp(node), DETECT_MS + 50, 'BFD is down')
    assert.deepEqual(staleOf(node), stale)
    tor.session.start()
    await world.until(() => node.ups() === 2, 60_000, 'BGP is re-established without BFD')
    await world.pass(20_000)
    assert.deepEqual([node.isUp(), node.ups()], [true, 2], 'BGP must stay up without BFD, as after any other start')
    await node.stop()
  })
}

test("a BFD failure with C=1 after a router's graceful restart closes the session immediately with a Hard Reset", async () => {
  const all = await watched(RESTART, RESTARTABLE)
  const { world, node, tor } = all
  await restarted(all)
  await cutIndependent(all)
  await world.until(() => !node.isUp(), DETECT_MS + 50, 'the session is closed')
  assert.match(node.story.at(-1) ?? '', /down tor: BFD: /)
  assert.deepEqual(staleOf(node), [])
  await world.until(() => lastOf(tor) !== 'up', 50, "the router's session is down")
  assert.match(lastOf(tor), /BFD down/i)
  assert.deepEqual(tor.session.view().stale, [], 'the router must keep no stale routes after a Hard Reset')
  await node.stop()
})
