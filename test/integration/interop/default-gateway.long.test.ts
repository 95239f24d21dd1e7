// SPDX-License-Identifier: Apache-2.0
/** Tests `dynamicAddress` with FRR and BIRD through a boot, changes of the default route, IPv6 and a rollback. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildUptimeCommand } from '../../framework/netns/network-namespace.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { getReleasedPath } from '../../framework/released-version.ts'
import * as racks from './default-gateway-fixture.ts'

const { fixture, routers } = racks
/** The time within which a speaker notices a change of the default route. */
const FOLLOW_MS = 10_000

test('a BGPPeer with dynamicAddress follows the network', async (t) => {
  await racks.startRouters()
  const speakerB = await racks.startSpeaker('node-b')
  await racks.waitForRoutes({ frr: '', bird: 'b' })
  const speakerA = await racks.startSpeaker('node-a', { wrapperCommand: buildUptimeCommand(1) })

  await t.test('a rack whose node has just booted serves its client with a backup route', async () => {
    await racks.waitForRoutes({ frr: 'a-backup', bird: 'b' })
    await racks.waitForClients()

    await speakerA.waitForLog('"code":"bootDelay"', FOLLOW_MS)
    await sleep(FOLLOW_MS)
    await racks.waitForRoutes({ frr: 'a', bird: 'b' })
  })

  await t.test('a session stays while there is no default route in the main table', async () => {
    const before = await routers.frr.getSession(fixture.ipv4('node-a'))

    await fixture.host('node-a').run(['ip', 'route', 'add', 'default', 'via', fixture.ipv4('bird'), 'table', '100'])
    await fixture.host('node-a').run(['ip', 'route', 'delete', 'default'])
    await sleep(FOLLOW_MS)

    await racks.waitForRoutes({ frr: 'a', bird: 'b' })
    assert.equal((await routers.frr.getSession(fixture.ipv4('node-a'))).upSince, before.upSince)
  })

  await t.test('the nodes swap their gateways', async () => {
    await racks.setGateways('node-a', ['bird'])
    await racks.setGateways('node-b', ['frr'])

    await racks.waitForRoutes({ frr: 'b', bird: 'a' })
    await racks.waitForClients()
  })

  await t.test("routers that exchange routes prefer the other rack to a drained node's backup route", async () => {
    await Promise.all(racks.ROUTERS.map((name) => routers[name].stop()))
    await racks.startRouters({ exchangeRoutes: true })

    for (const { drained, router, routes } of [
      { drained: 'node-a', router: 'bird', routes: { frr: 'b', bird: 'a-backup' } },
      { drained: 'node-b', router: 'frr', routes: { frr: 'b-backup', bird: 'a' } },
    ] as const) {
      racks.writeNodes(drained)
      await racks.waitForRoutes(routes)

      await eventually(async () => {
        const route = await racks.readKernelRoute(router)
        assert.ok(route.includes(' via ') && !route.includes(`via ${fixture.ipv4(drained)} `), route)
      })
      await racks.waitForClients()
    }
    racks.writeNodes()
  })

  await t.test('IPv6DefaultGateway gives each next hop a session with the IPv6 routes', async () => {
    await racks.setGateways('node-a', ['frr', 'bird'], 'ipv6')
    await racks.setGateways('node-b', ['bird'], 'ipv6')

    racks.writePeer({ dynamicAddress: 'IPv6DefaultGateway' })

    await racks.waitForRoutes({ frr: 'a', bird: 'a b' }, 'ipv6')
    await racks.waitForRoutes({ frr: '', bird: '' })
  })

  await t.test('a speaker of the released version keeps its last valid BGPPeer', async () => {
    for (const speaker of [speakerA, speakerB]) speaker.signal('SIGTERM')
    await Promise.all([speakerA.waitForExit(), speakerB.waitForExit()])
    racks.writePeer({ peerAddress: fixture.ipv4('frr') })
    const released = await racks.startSpeaker('node-a', { launcher: getReleasedPath('dist/metallb') })
    await racks.waitForRoutes({ frr: 'a', bird: '' })

    racks.writePeer()
    await released.waitForLog('missingPeerAddress', FOLLOW_MS)
    await sleep(FOLLOW_MS)

    await racks.waitForRoutes({ frr: 'a', bird: '' })
  })
})
