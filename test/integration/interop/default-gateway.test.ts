// SPDX-License-Identifier: Apache-2.0
/** Tests `dynamicAddress` with FRR and BIRD as the routers of two racks, which exchange no routes. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fetchRouterBfdStatus, fetchSpeakerPeer } from '../../framework/interop/bfd-fixture.ts'
import { eventually } from '../../framework/netns/poll.ts'
import * as racks from './default-gateway-fixture.ts'

const { fixture, routers } = racks

test('one BGPPeer with dynamicAddress serves the clients of two racks', async (t) => {
  await racks.startRouters()
  await Promise.all(racks.NODES.map((node) => racks.startSpeaker(node)))

  await t.test('each node peers with its own gateway, with a password and BFD', async () => {
    await racks.waitForRoutes({ frr: 'a', bird: 'b' })
    await racks.waitForClients()

    await eventually(async () => {
      assert.ok((await fetchRouterBfdStatus(routers.frr, fixture.ipv4('node-a'))).isUp)
      assert.ok((await fetchRouterBfdStatus(routers.bird, fixture.ipv4('node-b'))).isUp)
    })
  })

  await t.test("each speaker lists the peer with its gateway's address", async () => {
    assert.equal((await fetchSpeakerPeer('node-a', 'rack')).address, fixture.ipv4('frr'))
    assert.equal((await fetchSpeakerPeer('node-b', 'rack')).address, fixture.ipv4('bird'))
  })

  await t.test('the last node of a rack keeps a backup route when it is drained', async () => {
    racks.writeNodes('node-a')

    await racks.waitForRoutes({ frr: 'a-backup', bird: 'b' })
    await racks.waitForClients()
  })

  await t.test('a second next hop gets a session beside the first, and lets the drained node leave', async () => {
    const before = await routers.bird.getSession(fixture.ipv4('node-b'))

    await racks.setGateways('node-b', ['frr', 'bird'])

    await racks.waitForRoutes({ frr: 'b', bird: 'b' })
    assert.equal((await routers.bird.getSession(fixture.ipv4('node-b'))).upSince, before.upSince)
  })

  await t.test('the drained node returns when the other node changes back to its own gateway', async () => {
    await racks.setGateways('node-b', ['bird'])

    await racks.waitForRoutes({ frr: 'a-backup', bird: 'b' })
    await racks.waitForClients()
  })
})
