// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how BGP sessions react to changes of nodes, addresses, unnumbered neighbors and configuration, and to restarts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgp, pool, profile } from '../model/objects.ts'
import {
  connected,
  ETH0,
  iris1,
  NODE,
  NODE_LOCAL,
  PeeringNode,
  PeeringWorld,
  PREFIX,
  SPINE,
  service,
  spinePeer,
  TOR,
  torPeer,
} from './peering-world.ts'

test("a change of the local Node's labels opens and closes the session of a BGPPeer with nodeSelectors", async () => {
  const world = new PeeringWorld(torPeer({ nodeSelectors: [{ matchLabels: { rack: 'a' } }] }))
  const tor = (await world.router(TOR)).of(NODE)
  const node = await new PeeringNode(world).start()
  await world.pass(5000)
  assert.deepEqual([node.state(), node.sockets.dials], ['none', []])
  world.api.apply(iris1({ rack: 'a' }))
  await world.until(() => tor.prefixes.includes(PREFIX), 60_000, 'the router has the route')
  world.api.apply(iris1({ rack: 'b' }))
  await world.until(() => tor.log.at(-1) !== 'up', 100, 'the session is closed')
  assert.match(tor.log.at(-1) ?? '', /Cease: peer de-?configured/i)
  assert.equal(node.state(), 'none')
  assert.match(node.lines.find((line) => line.includes('sessionDown')) ?? '', /"peer":"10\.0\.0\.1:179"/)
  await node.stop()
})

test('editing one BGPPeer resets only its session', async () => {
  const world = new PeeringWorld(torPeer(), spinePeer())
  const [tor, spine] = [(await world.router(TOR)).of(NODE), (await world.router(SPINE)).of(NODE)]
  const node = await new PeeringNode(world).start()
  const haveIt = () => [tor, spine].every(({ prefixes }) => prefixes.length === 1)
  await world.until(haveIt, 60_000, 'both routers have the route')
  world.api.apply(torPeer({ holdTime: '30s' }))
  await world.until(
    () => tor.log.filter((line) => line === 'up').length === 2 && haveIt(),
    60_000,
    'the session is re-established',
  )
  assert.deepEqual([spine.log, spine.updates.filter(({ reach }) => reach.length > 0).length], [['up'], 1])
  await node.stop()
})

const ELSEWHERE = { ...ETH0, addresses: [] }

test("losing the session's local address sends a Hard Reset so that the router keeps no stale routes", async () => {
  const restart = { gracefulRestart: { restartSeconds: 120 } }
  const { world, node, tor } = await connected({ enableGracefulRestart: true }, restart)
  node.links.replace([ELSEWHERE])
  await world.until(() => tor.log.length > 1, 100, "the router's session is down")
  assert.match(tor.log[1] ?? '', /hard reset/)
  await node.stop()
})

test('a speaker redials a BGPPeer as soon as its lost local address returns', async () => {
  const { world, node, tor } = await connected({ connectTime: '600s' })
  node.links.replace([{ ...ETH0, addresses: ETH0.addresses.slice(0, 1) }])
  node.links.replace([{ ...ETH0, name: 'br0', index: 3 }])
  assert.equal(
    node.isUp(),
    true,
    'the session must survive the removal of another address and a move of the local address to another interface',
  )
  world.bgp.network.partition([NODE], [TOR])
  node.links.replace([ELSEWHERE])
  await world.pass(20_000)
  world.bgp.network.heal()
  tor.session.stop({ kind: 'drain', text: '' })
  tor.session.start()
  assert.equal(node.isUp(), false)
  node.links.replace([ETH0])
  await world.until(() => node.ups() === 2, 1000, 'the session is re-established')
  await node.stop()
})

test('a speaker dials a BGPPeer, and starts exporting its metrics, only when the node has the sourceAddress', async () => {
  const world = new PeeringWorld(torPeer({ sourceAddress: NODE }))
  const tor = (await world.router(TOR)).of(NODE)
  const node = await new PeeringNode(world, { links: [ELSEWHERE] }).start()
  await world.pass(10_000)
  assert.deepEqual([node.state(), node.sockets.dials], ['sourceAddressMissing', []])
  assert.doesNotMatch(node.metrics.render(), /^metallb_bgp_\w+\{/m)
  assert.deepEqual(
    node.speaker.view.configuration.problems,
    [],
    'a missing sourceAddress must not be a configuration error',
  )
  node.links.replace([ETH0])
  await world.until(() => tor.prefixes.includes(PREFIX), 10_000, 'the router has the route')
  assert.equal(node.sockets.dials.at(-1)?.from, NODE)
  node.links.replace([ELSEWHERE])
  await world.pass(1000)
  assert.equal(node.story.at(-1), `down tor: this node no longer has the address ${NODE}`)
  await world.pass(60_000)
  assert.equal(node.sockets.dials.length, 1, 'the peer must not be dialled again')
  assert.match(node.metrics.render(), /^metallb_bgp_session_up\{peer="10\.0\.0\.1:179"\} 0$/m)
  await node.stop()
})

/** Returns how the node announces the test Service, according to its ServiceBGPStatus and its log events. */
const announced = (node: PeeringNode) => [
  node.answers.get('default/web')?.peers ?? 'none',
  node.events().filter((event) => event === 'serviceAnnounced' || event === 'serviceWithdrawn'),
]

test('a node announces a Service only while it has the sourceAddress of a BGPPeer, and reports the reason otherwise', async () => {
  const world = new PeeringWorld(torPeer({ sourceAddress: NODE }))
  const tor = (await world.router(TOR)).of(NODE)
  const node = await new PeeringNode(world, { links: [ELSEWHERE] }).start()
  assert.deepEqual(announced(node), ['none', []])
  const [[, { why }] = ['', { why: {} }]] = node.speaker.view.decisions('bgp')
  const message = 'BGPPeer tor hears nothing from here: node iris1 does not have the sourceAddress 10.0.0.11'
  assert.deepEqual(why, { reason: 'noPeer', message })
  node.links.replace([ETH0])
  await world.until(() => tor.prefixes.includes(PREFIX), 10_000, 'the router has the route')
  assert.deepEqual(announced(node), [['tor'], ['serviceAnnounced']])
  node.links.replace([ELSEWHERE])
  await world.pass(1000)
  assert.deepEqual(announced(node), ['none', ['serviceAnnounced', 'serviceWithdrawn']])
  await node.stop()
})

test('ServiceBGPStatus omits a BGPPeer whose sourceAddress belongs to another node', async () => {
  const world = new PeeringWorld(torPeer({ sourceAddress: '10.0.0.12' }), spinePeer())
  const spine = (await world.router(SPINE)).of(NODE)
  const node = await new PeeringNode(world).start()
  await world.until(() => spine.prefixes.includes(PREFIX), 10_000, 'the other router has the route')
  assert.deepEqual(announced(node), [['spine'], ['serviceAnnounced']])
  await node.stop()
})

test("editing sourceAddress to another node's address closes the session", async () => {
  const { world, node, tor } = await connected()
  world.api.apply(torPeer({ sourceAddress: '10.0.0.12' }))
  await world.until(() => tor.log.at(-1) !== 'up', 100, 'the session is closed')
  await world.pass(10_000)
  assert.equal(node.state(), 'sourceAddressMissing')
  await node.stop()
})

const HEARD = 'fe80::1'
const unnumbered = (spec: object = {}) => torPeer({ peerAddress: '', interface: 'eth0', ...spec })
const BOTH = { families: ['ipv4', 'ipv6'], extendedNextHop: true } as const

test('an unnumbered BGPPeer waits for a router advertisement, keeps the session when they stop, and adds one per new router', async () => {
  const world = new PeeringWorld(unnumbered())
  const tor = (await world.router(HEARD, BOTH, [NODE_LOCAL])).of(NODE_LOCAL)
  const other = (await world.router('fe80::2', BOTH, [NODE_LOCAL])).of(NODE_LOCAL)
  const node = await new PeeringNode(world, { addresses: [NODE_LOCAL] }).start()
  await world.pass(5000)
  assert.deepEqual([node.state(), node.routers.watched], ['noNeighbour', ['eth0']])
  node.routers.hear('eth0', HEARD)
  await world.until(() => tor.prefixes.includes(PREFIX), 10_000, 'the router has the route')
  assert.deepEqual(node.sockets.dials.at(-1)?.to, { address: `${HEARD}%eth0`, port: 179 })
  node.routers.hear('eth0')
  await world.pass(10_000)
  node.routers.hear('eth0', 'fe80::2')
  await world.until(() => other.prefixes.includes(PREFIX), 60_000, 'the other router has the route')
  world.api.apply(...service('later', ['192.0.2.9']))
  await world.until(
    () => [tor, other].every(({ prefixes }) => prefixes.length === 2),
    1000,
    'both routers have both routes',
  )
  assert.deepEqual([tor.log, other.log], [['up'], ['up']])
  tor.session.stop({ kind: 'drain', text: '' })
  await world.until(() => tor.log.length > 1, 1000, 'the first router has closed its session')
  await world.pass(1000)
  assert.deepEqual(node.story, ['up tor'], 'the BGPPeer must have a session throughout')
  assert.match(node.metrics.render(), /^metallb_bgp_session_up\{peer="eth0:179"\} 1$/m)
  await node.stop()
})

test('spoofed router advertisements close no unnumbered session and create only a bounded number of new ones', async () => {
  const world = new PeeringWorld(unnumbered())
  const tor = (await world.router(HEARD, BOTH, [NODE_LOCAL])).of(NODE_LOCAL)
  const node = await new PeeringNode(world, { addresses: [NODE_LOCAL] }).start()
  node.routers.hear('eth0', HEARD)
  await world.until(() => tor.prefixes.includes(PREFIX), 10_000, 'the router has the route')
  for (let at = 16; at < 100; at += 4) {
    node.routers.hear('eth0', ...[0, 1, 2, 3].map((more) => `fe80::${(at + more).toString(16)}`))
    await world.pass(1000)
  }
  const tried = [...node.peering.readings.peers()].map(({ to }) => to?.address)
  assert.deepEqual(
    tried,
    [HEARD, 'fe80::60', 'fe80::61', 'fe80::62'].map((address) => `${address}%eth0`),
  )
  assert.deepEqual([tor.log, tor.prefixes, node.story], [['up'], [PREFIX], ['up tor']])
  await node.stop()
})

test('an unnumbered BGPPeer waits for its missing interface', async () => {
  const world = new PeeringWorld(unnumbered())
  const node = await new PeeringNode(world, { links: [] }).start()
  await world.pass(1000)
  assert.equal(node.state(), 'interfaceMissing')
  node.links.replace([ETH0])
  assert.equal(node.state(), 'noNeighbour')
  await node.stop()
})

test('the BGP router ID stays the same and no session resets when addresses are added and removed', async () => {
  const { world, node, tor } = await connected()
  const id = tor.session.view().received?.routerId
  node.links.replace([{ ...ETH0, addresses: [{ address: '10.0.0.99', prefixBits: 24 }, ...ETH0.addresses] }])
  await world.pass(1000)
  node.links.replace([ETH0, { ...ETH0, index: 3, name: 'eth1', addresses: [{ address: '10.0.0.5', prefixBits: 25 }] }])
  await world.pass(1000)
  assert.deepEqual([tor.log, node.story], [['up'], ['up tor']])
  tor.session.stop({ kind: 'drain', text: '' })
  tor.session.start()
  await world.until(() => node.ups() === 2, 60_000, 'the session is re-established')
  assert.equal(tor.session.view().received?.routerId, id)
  await node.stop()
})

test('a restarted speaker sets the R bit and sends End-of-RIB after all routes', async () => {
  const restart = { gracefulRestart: { enabled: true } }
  const services = Array.from({ length: 50 }, (_, n) => service(`s${n}`, [`192.0.2.${n + 2}`])).flat()
  const { world, node, tor } = await connected(
    restart,
    { gracefulRestart: { restartSeconds: 120 } },
    { objects: services },
  )
  await world.until(() => tor.endsOfRib.length === 1, 1000, 'the router has received End-of-RIB')
  const last = tor.updates.at(-1)
  assert.deepEqual([last?.endOfRib, tor.prefixes.length], ['ipv4', 51], 'End-of-RIB must be the last UPDATE')
  const said = tor.session.view().received?.capabilities.find(({ type }) => type === 'gracefulRestart')
  assert.equal(said?.type === 'gracefulRestart' && said.restarting, true)
  await node.stop()
})

const INVALID = bgp('all', { aggregationLength: 33 })

test('a speaker that starts with an invalid configuration opens no BGP session until it is valid', async () => {
  const world = new PeeringWorld(torPeer(), INVALID)
  const tor = (await world.router(TOR)).of(NODE)
  const node = await new PeeringNode(world).start()
  await world.pass(30_000)
  assert.deepEqual([node.state(), node.sockets.dials], ['none', []])
  world.api.apply(bgp('all'))
  await world.until(() => tor.endsOfRib.length === 1, 10_000, 'the router has received End-of-RIB')
  assert.deepEqual(tor.prefixes, [PREFIX])
  await node.stop()
})

test('when the configuration becomes invalid, BGP sessions and routes stay and new Services are still announced', async () => {
  const { world, node, tor } = await connected()
  world.api.apply(INVALID, torPeer({ holdTime: '1s' }), profile('new', { detectMultiplier: 3 }))
  await world.pass(10_000)
  assert.deepEqual([tor.log, tor.prefixes], [['up'], [PREFIX]])
  world.api.apply(...service('new', ['192.0.2.2']))
  await world.until(() => tor.prefixes.length === 2, 100, 'the router has the new route')
  await node.stop()
})

const listing = (announceClasses: readonly string[]) =>
  pool('gateways', ['198.51.100.0/24', '2001:db8::/64'], { announceClasses })

test('a Service of another class is announced in both families while its pool lists the class in announceClasses', async () => {
  const gateway = service('gateway', ['198.51.100.7', '2001:db8::7'], { loadBalancerClass: 'example.com/gateway' })
  const objects = [listing([]), ...gateway]
  const { world, node, tor } = await connected(
    { dualStackAddressFamily: true },
    { families: ['ipv4', 'ipv6'] },
    { objects },
  )
  const routed = (...more: readonly string[]) =>
    world.until(
      () => tor.prefixes.toSorted().join() === [PREFIX, ...more].join(),
      1000,
      `the router has exactly the additional routes ${more.join()}`,
    )
  await world.pass(500)
  await routed()
  world.api.apply(listing(['example.com/gateway']))
  await routed('198.51.100.7/32', '2001:db8::7/128')
  world.api.apply(listing(['example.com/other']))
  await routed()
  world.api.apply(listing(['example.com/gateway']))
  await routed('198.51.100.7/32', '2001:db8::7/128')
  world.api.delete('Service', 'default', 'gateway')
  await routed()
  await node.stop()
})
