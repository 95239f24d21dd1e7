// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how BGP sessions react to changes of nodes, addresses, unnumbered neighbors and configuration, and to restarts.
 */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { buildBfdProfile, buildBgpAdvertisement, buildPoolObject } from '../framework/builders/model/kube-objects.ts'
import { buildLink } from '../framework/fake/link-builder.ts'
import {
  buildLocalNode,
  buildServiceObjects,
  buildSpinePeer,
  buildTorPeer,
  ETH0,
  NODE_IPV4,
  NODE_LINK_LOCAL,
  PeeringNode,
  PeeringSimulation,
  SERVICE_PREFIX,
  SPINE_ADDRESS,
  startConnectedNode,
  TOR_ADDRESS,
} from '../framework/fake/peering-fixture.ts'

test("a change of the local Node's labels opens and closes the session of a BGPPeer with nodeSelectors", async () => {
  const sim = new PeeringSimulation(buildTorPeer({ nodeSelectors: [{ matchLabels: { rack: 'a' } }] }))
  const tor = (await sim.startRouter(TOR_ADDRESS)).getSession(NODE_IPV4)
  const node = await new PeeringNode(sim).start()
  await sim.advance(5000)
  assert.deepEqual([node.getPeerState(), node.sockets.dials], ['none', []])
  sim.api.apply(buildLocalNode({ rack: 'a' }))
  await sim.waitUntil(() => tor.prefixes.includes(SERVICE_PREFIX), 60_000, 'the router has the route')
  sim.api.apply(buildLocalNode({ rack: 'b' }))
  await sim.waitUntil(() => tor.log.at(-1) !== 'up', 100, 'the session is closed')
  assert.match(tor.log.at(-1) ?? '', /Cease: peer de-?configured/i)
  assert.equal(node.getPeerState(), 'none')
  assert.match(node.lines.find((line) => line.includes('sessionDown')) ?? '', /"peer":"10\.0\.0\.1:179"/)
  await node.stop()
})

test('sessionDown is logged with the address of the session that ended, also after a change of peerAddress', async () => {
  const { sim, node } = await startConnectedNode()
  const spine = (await sim.startRouter(SPINE_ADDRESS)).getSession(NODE_IPV4)
  sim.api.apply(buildTorPeer({ peerAddress: SPINE_ADDRESS }))
  await sim.waitUntil(() => spine.prefixes.includes(SERVICE_PREFIX), 60_000, 'the new router has the route')
  await node.stop()
  const lines = node.lines.filter((line) => line.includes('sessionDown'))
  assert.deepEqual(
    lines.map((line) => /"peer":"(.*?):179"/.exec(line)?.[1]),
    [TOR_ADDRESS, SPINE_ADDRESS],
  )
})

test('editing one BGPPeer resets only its session', async () => {
  const sim = new PeeringSimulation(buildTorPeer(), buildSpinePeer())
  const [tor, spine] = [
    (await sim.startRouter(TOR_ADDRESS)).getSession(NODE_IPV4),
    (await sim.startRouter(SPINE_ADDRESS)).getSession(NODE_IPV4),
  ]
  const node = await new PeeringNode(sim).start()
  const bothHaveRoute = () => [tor, spine].every(({ prefixes }) => prefixes.length === 1)
  await sim.waitUntil(bothHaveRoute, 60_000, 'both routers have the route')
  sim.api.apply(buildTorPeer({ holdTime: '30s' }))
  await sim.waitUntil(
    () => tor.log.filter((line) => line === 'up').length === 2 && bothHaveRoute(),
    60_000,
    'the session is re-established',
  )
  assert.deepEqual([spine.log, spine.updates.filter(({ reach }) => reach.length > 0).length], [['up'], 1])
  await node.stop()
})

const LINK_WITHOUT_ADDRESSES = { ...ETH0, addresses: [] }

test("losing the session's local address sends a Hard Reset so that the router keeps no stale routes", async () => {
  const restart = { gracefulRestart: { restartSeconds: 120 } }
  const { sim, node, tor } = await startConnectedNode({ enableGracefulRestart: true }, restart)
  node.links.replace([LINK_WITHOUT_ADDRESSES])
  await sim.waitUntil(() => tor.log.length > 1, 100, "the router's session is down")
  assert.match(tor.log[1] ?? '', /hard reset/)
  await node.stop()
})

test('a speaker redials a BGPPeer as soon as its lost local address returns', async () => {
  const { sim, node, tor } = await startConnectedNode({ connectTime: '600s' })
  node.links.replace([{ ...ETH0, addresses: ETH0.addresses.slice(0, 1) }])
  node.links.replace([{ ...ETH0, name: 'br0', index: 3 }])
  assert.equal(
    node.isUp(),
    true,
    'the session must survive the removal of another address and a move of the local address to another interface',
  )
  sim.bgp.network.partition([NODE_IPV4], [TOR_ADDRESS])
  node.links.replace([LINK_WITHOUT_ADDRESSES])
  await sim.advance(20_000)
  sim.bgp.network.heal()
  tor.session.stop({ kind: 'drain', text: '' })
  tor.session.start()
  assert.equal(node.isUp(), false)
  node.links.replace([ETH0])
  await sim.waitUntil(() => node.countEstablished() === 2, 1000, 'the session is re-established')
  await node.stop()
})

test('a speaker dials a BGPPeer, and starts exporting its metrics, only when the node has the sourceAddress', async () => {
  const sim = new PeeringSimulation(buildTorPeer({ sourceAddress: NODE_IPV4 }))
  const tor = (await sim.startRouter(TOR_ADDRESS)).getSession(NODE_IPV4)
  const node = await new PeeringNode(sim, { links: [LINK_WITHOUT_ADDRESSES] }).start()

  await sim.advance(10_000)
  assert.deepEqual([node.getPeerState(), node.sockets.dials], ['sourceAddressMissing', []])
  assert.doesNotMatch(await node.metrics.render(), /^metallb_bgp_\w+\{/m)
  assert.deepEqual(
    node.speaker.view.configuration.problems,
    [],
    'a missing sourceAddress must not be a configuration error',
  )

  node.links.replace([ETH0])
  await sim.waitUntil(() => tor.prefixes.includes(SERVICE_PREFIX), 10_000, 'the router has the route')
  assert.equal(node.sockets.dials.at(-1)?.from, NODE_IPV4)

  node.links.replace([LINK_WITHOUT_ADDRESSES])
  await sim.advance(1000)
  assert.equal(node.sessionEvents.at(-1), `down tor: this node no longer has the address ${NODE_IPV4}`)

  await sim.advance(60_000)
  assert.equal(node.sockets.dials.length, 1, 'the peer must not be dialled again')
  assert.match(await node.metrics.render(), /^metallb_bgp_session_up\{peer="10\.0\.0\.1:179"\} 0$/m)
  await node.stop()
})

/** Returns how the node announces the test Service, according to its ServiceBGPStatus and its log events. */
const getAnnouncementState = (node: PeeringNode) => [
  node.bgpStatuses.get('default/web')?.peers ?? 'none',
  node.listLogEvents().filter((event) => event === 'serviceAnnounced' || event === 'serviceWithdrawn'),
]

test('a node announces a Service only while it has the sourceAddress of a BGPPeer, and reports the reason otherwise', async () => {
  const sim = new PeeringSimulation(buildTorPeer({ sourceAddress: NODE_IPV4 }))
  const tor = (await sim.startRouter(TOR_ADDRESS)).getSession(NODE_IPV4)
  const node = await new PeeringNode(sim, { links: [LINK_WITHOUT_ADDRESSES] }).start()
  assert.deepEqual(getAnnouncementState(node), ['none', []])
  const [[, { skipReason }] = ['', { skipReason: {} }]] = node.speaker.view.decisions('bgp')
  const message = 'BGPPeer tor receives no routes from this node: the node does not have the sourceAddress 10.0.0.11'
  assert.deepEqual(skipReason, { reason: 'noPeer', message })
  node.links.replace([ETH0])
  await sim.waitUntil(() => tor.prefixes.includes(SERVICE_PREFIX), 10_000, 'the router has the route')
  assert.deepEqual(getAnnouncementState(node), [['tor'], ['serviceAnnounced']])
  node.links.replace([LINK_WITHOUT_ADDRESSES])
  await sim.advance(1000)
  assert.deepEqual(getAnnouncementState(node), ['none', ['serviceAnnounced', 'serviceWithdrawn']])
  await node.stop()
})

test('ServiceBGPStatus omits a BGPPeer whose sourceAddress belongs to another node', async () => {
  const sim = new PeeringSimulation(buildTorPeer({ sourceAddress: '10.0.0.12' }), buildSpinePeer())
  const spine = (await sim.startRouter(SPINE_ADDRESS)).getSession(NODE_IPV4)
  const node = await new PeeringNode(sim).start()
  await sim.waitUntil(() => spine.prefixes.includes(SERVICE_PREFIX), 10_000, 'the other router has the route')
  assert.deepEqual(getAnnouncementState(node), [['spine'], ['serviceAnnounced']])
  await node.stop()
})

test("editing sourceAddress to another node's address closes the session", async () => {
  const { sim, node, tor } = await startConnectedNode()
  sim.api.apply(buildTorPeer({ sourceAddress: '10.0.0.12' }))
  await sim.waitUntil(() => tor.log.at(-1) !== 'up', 100, 'the session is closed')
  await sim.advance(10_000)
  assert.equal(node.getPeerState(), 'sourceAddressMissing')
  await node.stop()
})

const ROUTER_LINK_LOCAL = 'fe80::1'
const buildUnnumberedPeer = (spec: object = {}) => buildTorPeer({ peerAddress: '', interface: 'eth0', ...spec })
const DUAL_STACK = { families: ['ipv4', 'ipv6'], extendedNextHop: true } as const

test('an unnumbered BGPPeer waits for a router advertisement, keeps the session when they stop, and adds one per new router', async () => {
  const sim = new PeeringSimulation(buildUnnumberedPeer())
  const tor = (await sim.startRouter(ROUTER_LINK_LOCAL, DUAL_STACK, [NODE_LINK_LOCAL])).getSession(NODE_LINK_LOCAL)
  const other = (await sim.startRouter('fe80::2', DUAL_STACK, [NODE_LINK_LOCAL])).getSession(NODE_LINK_LOCAL)
  const node = await new PeeringNode(sim, { addresses: [NODE_LINK_LOCAL] }).start()

  await sim.advance(5000)
  assert.deepEqual([node.getPeerState(), node.routers.watched], ['noNeighbor', ['eth0']])

  node.routers.setRouters('eth0', ROUTER_LINK_LOCAL)
  await sim.waitUntil(() => tor.prefixes.includes(SERVICE_PREFIX), 10_000, 'the router has the route')
  assert.deepEqual(node.sockets.dials.at(-1)?.to, { address: `${ROUTER_LINK_LOCAL}%eth0`, port: 179 })

  node.routers.setRouters('eth0')
  await sim.advance(10_000)
  node.routers.setRouters('eth0', 'fe80::2')
  await sim.waitUntil(() => other.prefixes.includes(SERVICE_PREFIX), 60_000, 'the other router has the route')

  sim.api.apply(...buildServiceObjects('later', ['192.0.2.9']))
  await sim.waitUntil(
    () => [tor, other].every(({ prefixes }) => prefixes.length === 2),
    1000,
    'both routers have both routes',
  )
  assert.deepEqual([tor.log, other.log], [['up'], ['up']])

  tor.session.stop({ kind: 'drain', text: '' })
  await sim.waitUntil(() => tor.log.length > 1, 1000, 'the first router has closed its session')
  await sim.advance(1000)
  assert.deepEqual(node.sessionEvents, ['up tor'], 'the BGPPeer must have a session throughout')
  assert.match(await node.metrics.render(), /^metallb_bgp_session_up\{peer="eth0:179"\} 1$/m)
  await node.stop()
})

test('spoofed router advertisements close no unnumbered session and create only a bounded number of new ones', async () => {
  const sim = new PeeringSimulation(buildUnnumberedPeer())
  const tor = (await sim.startRouter(ROUTER_LINK_LOCAL, DUAL_STACK, [NODE_LINK_LOCAL])).getSession(NODE_LINK_LOCAL)
  const node = await new PeeringNode(sim, { addresses: [NODE_LINK_LOCAL] }).start()
  node.routers.setRouters('eth0', ROUTER_LINK_LOCAL)
  await sim.waitUntil(() => tor.prefixes.includes(SERVICE_PREFIX), 10_000, 'the router has the route')
  for (let at = 16; at < 100; at += 4) {
    node.routers.setRouters('eth0', ...[0, 1, 2, 3].map((more) => `fe80::${(at + more).toString(16)}`))
    await sim.advance(1000)
  }
  const tried = [...node.peering.stats.peers()].map(({ to }) => to?.address)
  assert.deepEqual(
    tried,
    [ROUTER_LINK_LOCAL, 'fe80::60', 'fe80::61', 'fe80::62'].map((address) => `${address}%eth0`),
  )
  assert.deepEqual([tor.log, tor.prefixes, node.sessionEvents], [['up'], [SERVICE_PREFIX], ['up tor']])
  await node.stop()
})

test('an unnumbered BGPPeer waits for its missing interface', async () => {
  const sim = new PeeringSimulation(buildUnnumberedPeer())
  const node = await new PeeringNode(sim, { links: [] }).start()
  await sim.advance(1000)
  assert.equal(node.getPeerState(), 'interfaceMissing')
  node.links.replace([ETH0])
  assert.equal(node.getPeerState(), 'noNeighbor')
  await node.stop()
})

test('the BGP router ID stays the same and no session resets when addresses are added and removed', async () => {
  const { sim, node, tor } = await startConnectedNode()
  const id = tor.session.getStatus().received?.routerId
  node.links.replace([{ ...ETH0, addresses: [{ address: '10.0.0.99', prefixBits: 24 }, ...ETH0.addresses] }])
  await sim.advance(1000)
  node.links.replace([ETH0, { ...ETH0, index: 3, name: 'eth1', addresses: [{ address: '10.0.0.5', prefixBits: 25 }] }])
  await sim.advance(1000)
  assert.deepEqual([tor.log, node.sessionEvents], [['up'], ['up tor']])
  tor.session.stop({ kind: 'drain', text: '' })
  tor.session.start()
  await sim.waitUntil(() => node.countEstablished() === 2, 60_000, 'the session is re-established')
  assert.equal(tor.session.getStatus().received?.routerId, id)
  await node.stop()
})

test('a restarted speaker sets the R bit and sends End-of-RIB after all routes', async () => {
  const restart = { gracefulRestart: { enabled: true } }
  const services = Array.from({ length: 50 }, (_, n) => buildServiceObjects(`s${n}`, [`192.0.2.${n + 2}`])).flat()
  const { sim, node, tor } = await startConnectedNode(
    restart,
    { gracefulRestart: { restartSeconds: 120 } },
    { objects: services },
  )
  await sim.waitUntil(() => tor.endsOfRib.length === 1, 1000, 'the router has received End-of-RIB')
  const last = tor.updates.at(-1)
  assert.deepEqual([last?.endOfRib, tor.prefixes.length], ['ipv4', 51], 'End-of-RIB must be the last UPDATE')
  const restartCapability = tor.session
    .getStatus()
    .received?.capabilities.find(({ type }) => type === 'gracefulRestart')
  assert.equal(restartCapability?.type === 'gracefulRestart' && restartCapability.restarting, true)
  await node.stop()
})

const INVALID_ADVERTISEMENT = buildBgpAdvertisement('all', { aggregationLength: 33 })

test('a speaker that starts with an invalid configuration opens no BGP session until it is valid', async () => {
  const sim = new PeeringSimulation(buildTorPeer(), INVALID_ADVERTISEMENT)
  const tor = (await sim.startRouter(TOR_ADDRESS)).getSession(NODE_IPV4)
  const node = await new PeeringNode(sim).start()
  await sim.advance(30_000)
  assert.deepEqual([node.getPeerState(), node.sockets.dials], ['none', []])
  sim.api.apply(buildBgpAdvertisement('all'))
  await sim.waitUntil(() => tor.endsOfRib.length === 1, 10_000, 'the router has received End-of-RIB')
  assert.deepEqual(tor.prefixes, [SERVICE_PREFIX])
  await node.stop()
})

test('when the configuration becomes invalid, BGP sessions and routes stay and new Services are still announced', async () => {
  const { sim, node, tor } = await startConnectedNode()
  sim.api.apply(
    INVALID_ADVERTISEMENT,
    buildTorPeer({ holdTime: '1s' }),
    buildBfdProfile('new', { detectMultiplier: 3 }),
  )
  await sim.advance(10_000)
  assert.deepEqual([tor.log, tor.prefixes], [['up'], [SERVICE_PREFIX]])
  sim.api.apply(...buildServiceObjects('new', ['192.0.2.2']))
  await sim.waitUntil(() => tor.prefixes.length === 2, 100, 'the router has the new route')
  await node.stop()
})

const buildPoolWithClasses = (announceClasses: readonly string[]) =>
  buildPoolObject('gateways', ['198.51.100.0/24', '2001:db8::/64'], { announceClasses })

test('a Service of another class is announced in both families while its pool lists the class in announceClasses', async () => {
  const gateway = buildServiceObjects('gateway', ['198.51.100.7', '2001:db8::7'], {
    loadBalancerClass: 'example.com/gateway',
  })
  const objects = [buildPoolWithClasses([]), ...gateway]
  const { sim, node, tor } = await startConnectedNode(
    { dualStackAddressFamily: true },
    { families: ['ipv4', 'ipv6'] },
    { objects },
  )
  const waitForRoutes = (...more: readonly string[]) =>
    sim.waitUntil(
      () => tor.prefixes.toSorted().join() === [SERVICE_PREFIX, ...more].join(),
      1000,
      `the router has exactly the additional routes ${more.join()}`,
    )

  await sim.advance(500)
  await waitForRoutes()

  sim.api.apply(buildPoolWithClasses(['example.com/gateway']))
  await waitForRoutes('198.51.100.7/32', '2001:db8::7/128')

  sim.api.apply(buildPoolWithClasses(['example.com/other']))
  await waitForRoutes()

  sim.api.apply(buildPoolWithClasses(['example.com/gateway']))
  await waitForRoutes('198.51.100.7/32', '2001:db8::7/128')

  sim.api.delete('Service', 'default', 'gateway')
  await waitForRoutes()
  await node.stop()
})

const SOURCE_HINT = /came from 10\.0\.0\.\d+, which is not an/

for (const { name, address, hasSourceHint } of [
  { name: "another address than the Node's", address: '10.0.0.77', hasSourceHint: true },
  { name: "the Node's address", address: NODE_IPV4, hasSourceHint: false },
]) {
  test(`a speaker logs why a router rejected a connection from ${name}`, async () => {
    const sim = new PeeringSimulation(buildTorPeer())
    sim.api.apply({ ...buildLocalNode({}), status: { addresses: [{ type: 'InternalIP', address }] } })
    await sim.startRouter(TOR_ADDRESS, {}, ['10.0.0.77'])
    const node = await new PeeringNode(sim).start()
    await sim.advance(5000)

    const failure = node.lines.find((line) => line.includes('sessionFailed')) ?? ''
    assert.match(failure, /session not up/)
    assert.equal(SOURCE_HINT.test(failure), hasSourceHint, failure)
    await node.stop()
  })
}

const RED = buildLink({ index: 7, name: 'red', isVrf: true })
const buildVrfLinks = (index: number) => [
  { ...ETH0, hasMaster: true, master: index },
  { ...RED, index },
]

test('the speaker replaces the listener and the session of a VRF that was recreated, and no other listener', async () => {
  const sim = new PeeringSimulation(buildTorPeer({ vrf: 'red' }))
  const router = await sim.startRouter(TOR_ADDRESS)
  const node = new PeeringNode(sim, { links: buildVrfLinks(RED.index), listen: { address: '::', port: 179 } })
  const listen = mock.method(node.sockets, 'listen')
  const listDevices = () => listen.mock.calls.map(({ arguments: [{ device = '' }] }) => device)
  await node.start()
  await sim.waitUntil(() => router.getSession(NODE_IPV4).prefixes.length === 1, 1000, 'the router has the route')
  node.links.replace([...buildVrfLinks(RED.index), buildLink({ index: 20, name: 'veth1' })])
  node.links.replace(buildVrfLinks(RED.index))
  await sim.advance(100)
  assert.deepEqual(listDevices(), ['', 'red'])
  assert.deepEqual(node.sessionEvents, ['up tor'])
  node.links.replace(buildVrfLinks(RED.index + 1))
  await sim.waitUntil(() => node.sessionEvents.lastIndexOf('up tor') > 0, 5000, 'the session is up again')
  assert.deepEqual(listDevices(), ['', 'red', 'red'])
  assert.equal(node.sessionEvents[1], 'down tor: the device red was deleted')
})
