// SPDX-License-Identifier: Apache-2.0
/** Tests what a router receives when a BGPPeer or a pool is renamed with `metallb.io/replaces`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgp, NAMESPACE, pool, replacing } from '../model/objects.ts'
import {
  connected,
  NODE,
  NODE_LOCAL,
  PeeringNode,
  PeeringWorld,
  PREFIX,
  SPINE,
  service,
  spinePeer,
  torPeer,
} from './peering-world.ts'

const renamed = (spec: object = {}) => replacing(torPeer(spec, 'rack'), 'tor')

test('renaming a BGPPeer and a pool sends no UPDATE and keeps the session, and later routes are still advertised', async () => {
  const many = Array.from({ length: 200 }, (_, at) => service(`s${at}`, [`192.0.2.${at + 10}`])).flat()
  const ad = bgp('all', { peers: ['tor'], ipAddressPools: ['v4'] })
  const { world, node, tor } = await connected({}, {}, { objects: [...many, ad] })
  await world.pass(1000)
  const updates = tor.updates.length
  const steps = [
    () => world.api.apply(renamed(), replacing(pool('new', ['192.0.2.0/24']), 'v4')),
    () => world.api.apply(bgp('all', { peers: ['rack'], ipAddressPools: ['new'] })),
    () => world.api.delete('BGPPeer', NAMESPACE, 'tor'),
    () => world.api.delete('IPAddressPool', NAMESPACE, 'v4'),
  ]
  for (const step of steps) {
    step()
    await world.pass(1000)
    assert.deepEqual([tor.log, tor.updates.length, tor.prefixes.length], [['up'], updates, 201])
    assert.deepEqual([node.state('tor'), node.state('rack')], ['none', 'Established'])
    assert.deepEqual(node.answers.get('default/web'), { peers: ['rack'] })
  }
  assert.deepEqual(node.story, ['up tor', 'renamed tor', 'up rack'])
  assert.equal([...node.peering.readings.sent('rack')].length, 201)
  world.api.apply(...service('later', ['192.0.2.2']))
  await world.until(() => tor.prefixes.includes('192.0.2.2/32'), 1000, 'the router has the new route')
  await node.stop()
})

test('deleting the replacement BGPPeer hands the session back to the original without a reset', async () => {
  const { world, node, tor } = await connected()
  world.api.apply(renamed())
  await world.until(() => node.isUp('rack'), 1000, 'the new BGPPeer has the session')
  world.api.delete('BGPPeer', NAMESPACE, 'rack')
  await world.until(() => node.isUp('tor'), 1000, 'the old BGPPeer has the session')
  assert.deepEqual([tor.log, tor.prefixes], [['up'], [PREFIX]])
  await node.stop()
})

test('renaming a BGPPeer while also changing its hold time resets the session', async () => {
  const { world, node, tor } = await connected()
  world.api.apply(renamed({ holdTime: '30s' }))
  await world.until(
    () => tor.log.length === 3 && tor.prefixes.includes(PREFIX),
    60_000,
    'the session is re-established',
  )
  assert.match(tor.log[1] ?? '', /configuration change/i)
  await node.stop()
})

test("reusing a renamed BGPPeer's old name for another router keeps the routes of both separate", async () => {
  const { world, node, tor } = await connected()
  const spine = (await world.router(SPINE)).of(NODE)
  world.api.apply(renamed())
  await world.until(() => node.isUp('rack'), 1000, 'the new BGPPeer has the session')
  world.api.apply({ ...spinePeer(), metadata: torPeer().metadata })
  await world.until(() => spine.prefixes.includes(PREFIX), 60_000, 'the other router has the route')
  world.api.apply(bgp('all', { peers: ['rack'] }))
  await world.until(() => spine.prefixes.length === 0, 1000, 'the other router has lost the route')
  assert.deepEqual([tor.log, tor.prefixes], [['up'], [PREFIX]])
  await node.stop()
})

test('renaming an unnumbered BGPPeer keeps its sessions with all routers on the interface', async () => {
  const onLink = { peerAddress: '', interface: 'eth0' }
  const world = new PeeringWorld(torPeer(onLink))
  const places = ['fe80::1', 'fe80::2']
  const routers = await Promise.all(
    places.map((place) => world.router(place, { families: ['ipv4', 'ipv6'], extendedNextHop: true }, [NODE_LOCAL])),
  )
  const node = await new PeeringNode(world, { addresses: [NODE_LOCAL] }).start()
  node.routers.hear('eth0', ...places)
  await world.until(() => node.isUp('tor') && node.isUp('tor%2'), 60_000, 'both sessions are up')
  world.api.apply(renamed(onLink))
  await world.pass(1000)
  assert.deepEqual([node.isUp('rack'), node.isUp('rack%2')], [true, true])
  assert.deepEqual(
    routers.map((router) => router.of(NODE_LOCAL).log),
    [['up'], ['up']],
  )
  await node.stop()
})
