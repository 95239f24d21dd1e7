// SPDX-License-Identifier: Apache-2.0
/** Tests what a router receives when a BGPPeer or a pool is renamed with `metallb.io/replaces`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildPoolObject,
  NAMESPACE,
  withReplacesAnnotation,
} from '../framework/builders/model/kube-objects.ts'
import {
  buildServiceObjects,
  buildSpinePeer,
  buildTorPeer,
  NODE_IPV4,
  NODE_LINK_LOCAL,
  PeeringNode,
  PeeringSimulation,
  SERVICE_PREFIX,
  SPINE_ADDRESS,
  startConnectedNode,
} from '../framework/fake/peering-fixture.ts'

const buildRenamedPeer = (spec: object = {}) => withReplacesAnnotation(buildTorPeer(spec, 'rack'), 'tor')

test('renaming a BGPPeer and a pool sends no UPDATE and keeps the session, and later routes are still advertised', async () => {
  const many = Array.from({ length: 200 }, (_, at) => buildServiceObjects(`s${at}`, [`192.0.2.${at + 10}`])).flat()
  const ad = buildBgpAdvertisement('all', { peers: ['tor'], ipAddressPools: ['v4'] })
  const { sim, node, tor } = await startConnectedNode({}, {}, { objects: [...many, ad] })
  await sim.advance(1000)
  const updates = tor.updates.length

  const steps = [
    () => sim.api.apply(buildRenamedPeer(), withReplacesAnnotation(buildPoolObject('new', ['192.0.2.0/24']), 'v4')),
    () => sim.api.apply(buildBgpAdvertisement('all', { peers: ['rack'], ipAddressPools: ['new'] })),
    () => sim.api.delete('BGPPeer', NAMESPACE, 'tor'),
    () => sim.api.delete('IPAddressPool', NAMESPACE, 'v4'),
  ]
  for (const step of steps) {
    step()
    await sim.advance(1000)
    assert.deepEqual([tor.log, tor.updates.length, tor.prefixes.length], [['up'], updates, 201])
    assert.deepEqual([node.getPeerState('tor'), node.getPeerState('rack')], ['none', 'Established'])
    assert.deepEqual(node.bgpStatuses.get('default/web'), { peers: ['rack'] })
  }

  assert.deepEqual(node.sessionEvents, ['up tor', 'renamed tor', 'up rack'])
  assert.equal([...node.peering.stats.sent('rack')].length, 201)

  sim.api.apply(...buildServiceObjects('later', ['192.0.2.2']))
  await sim.waitUntil(() => tor.prefixes.includes('192.0.2.2/32'), 1000, 'the router has the new route')
  await node.stop()
})

test('deleting the replacement BGPPeer hands the session back to the original without a reset', async () => {
  const { sim, node, tor } = await startConnectedNode()
  sim.api.apply(buildRenamedPeer())
  await sim.waitUntil(() => node.isUp('rack'), 1000, 'the new BGPPeer has the session')
  sim.api.delete('BGPPeer', NAMESPACE, 'rack')
  await sim.waitUntil(() => node.isUp('tor'), 1000, 'the old BGPPeer has the session')
  assert.deepEqual([tor.log, tor.prefixes], [['up'], [SERVICE_PREFIX]])
  await node.stop()
})

test('renaming a BGPPeer while also changing its hold time resets the session', async () => {
  const { sim, node, tor } = await startConnectedNode()
  sim.api.apply(buildRenamedPeer({ holdTime: '30s' }))
  await sim.waitUntil(
    () => tor.log.length === 3 && tor.prefixes.includes(SERVICE_PREFIX),
    60_000,
    'the session is re-established',
  )
  assert.match(tor.log[1] ?? '', /configuration change/i)
  await node.stop()
})

test("reusing a renamed BGPPeer's old name for another router keeps the routes of both separate", async () => {
  const { sim, node, tor } = await startConnectedNode()
  const spine = (await sim.startRouter(SPINE_ADDRESS)).getSession(NODE_IPV4)
  sim.api.apply(buildRenamedPeer())
  await sim.waitUntil(() => node.isUp('rack'), 1000, 'the new BGPPeer has the session')
  sim.api.apply({ ...buildSpinePeer(), metadata: buildTorPeer().metadata })
  await sim.waitUntil(() => spine.prefixes.includes(SERVICE_PREFIX), 60_000, 'the other router has the route')
  sim.api.apply(buildBgpAdvertisement('all', { peers: ['rack'] }))
  await sim.waitUntil(() => spine.prefixes.length === 0, 1000, 'the other router has lost the route')
  assert.deepEqual([tor.log, tor.prefixes], [['up'], [SERVICE_PREFIX]])
  await node.stop()
})

test('renaming an unnumbered BGPPeer keeps its sessions with all routers on the interface', async () => {
  const onLink = { peerAddress: '', interface: 'eth0' }
  const sim = new PeeringSimulation(buildTorPeer(onLink))
  const routerAddresses = ['fe80::1', 'fe80::2']
  const routers = await Promise.all(
    routerAddresses.map((address) =>
      sim.startRouter(address, { families: ['ipv4', 'ipv6'], extendedNextHop: true }, [NODE_LINK_LOCAL]),
    ),
  )
  const node = await new PeeringNode(sim, { addresses: [NODE_LINK_LOCAL] }).start()
  node.routers.setRouters('eth0', ...routerAddresses)
  await sim.waitUntil(() => node.isUp('tor') && node.isUp('tor%2'), 60_000, 'both sessions are up')
  sim.api.apply(buildRenamedPeer(onLink))
  await sim.advance(1000)
  assert.deepEqual([node.isUp('rack'), node.isUp('rack%2')], [true, true])
  assert.deepEqual(
    routers.map((router) => router.getSession(NODE_LINK_LOCAL).log),
    [['up'], ['up']],
  )
  await node.stop()
})
