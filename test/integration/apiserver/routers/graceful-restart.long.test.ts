// SPDX-License-Identifier: Apache-2.0
/**
 * Tests whether a speaker with graceful restart withdraws its routes from FRR and BIRD when it is stopped while the API
 * server does not answer. Each test stops the speaker of another node, and they run in order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { createPod } from '../../../framework/apiserver/emulated-pod.ts'
import { CONTROL_PLANE_ADDRESS } from '../guides/guide-fixture.ts'
import { listRoutes, waitForRoutes } from './routers-assertions.ts'
import { NODE_NAMES, type NodeName, RoutersFixture } from './routers-fixture.ts'
import { ADDRESSES, applyObjects, buildPeer, formatRoutes, NAMESPACE_ARGS, resetNetwork } from './routers-setup.ts'

const ROUTERS = ['router-1', 'router-3'] as const
const UNUSED_MAC = '02:00:00:00:ff:ff'
let fixture: RoutersFixture

before(async () => {
  fixture = await RoutersFixture.start()
  await fixture.assignAddresses(Object.fromEntries(Object.entries(ADDRESSES).map(([name, ip]) => [name, `${ip}/24`])))
  await resetNetwork(fixture, { 'router-1': {}, 'router-3': {} })
  await applyObjects(fixture, ...ROUTERS.map((name) => buildPeer(name, { gracefulRestart: { enabled: true } })))

  for (const node of NODE_NAMES) {
    const name = `speaker-${node}`
    await createPod(fixture.cluster.server, { component: 'speaker', name, node, address: ADDRESSES[node] })
    await fixture.startSpeaker(node, { flags: ['--pod-name', name] })
  }
  await waitForRoutesOf(NODE_NAMES)
})
after(async () => await fixture.close())

async function waitForRoutesOf(nodes: readonly NodeName[]): Promise<void> {
  await waitForRoutes(fixture, Object.fromEntries(ROUTERS.map((name) => [name, formatRoutes(nodes)])))
}

test('a rollout keeps the routes although the API server is too slow to answer', async (t) => {
  const { cluster } = fixture
  await cluster.kubectlOrFail('delete', ...NAMESPACE_ARGS, 'pod/speaker-node-1', '--wait=false')
  cluster.server.pause()
  t.after(() => cluster.server.resume())

  assert.equal(await fixture.speaker('node-1').stop(), 0)

  for (const name of ROUTERS) assert.deepEqual(await listRoutes(fixture, name), formatRoutes(NODE_NAMES))
})

test("a node that shuts down withdraws its routes although the API server's host is off", async () => {
  const neighbor = [CONTROL_PLANE_ADDRESS, 'lladdr', UNUSED_MAC, 'dev', 'eth0']
  await fixture.host('node-2').run(['ip', 'neighbor', 'replace', ...neighbor])

  assert.equal(await fixture.speaker('node-2').stop(), 0)

  await waitForRoutesOf(['node-1', 'node-3'])
})

test('a node that shuts down withdraws its routes although the API server has stopped', async () => {
  await fixture.cluster.server.kill()

  assert.equal(await fixture.speaker('node-3').stop(), 0)

  await waitForRoutesOf(['node-1'])
})
