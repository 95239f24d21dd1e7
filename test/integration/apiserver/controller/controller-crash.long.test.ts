// SPDX-License-Identifier: Apache-2.0
/**
 * Kills the controller with SIGKILL at each step of an allocation, and at random moments during Service churn. No
 * address may be assigned twice or lie outside the pool, and a Service that was seen with an address must keep it. This
 * uses real processes and a real API server; src/controller/leader-failover.test.ts has 200 random in-memory runs of
 * the same scenario.
 */
import assert from 'node:assert/strict'
import { after, before, beforeEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  assertValidAllocations,
  buildRbacManifests,
  listAssignedAddresses,
  SERVICES_PATH,
  startController,
  startLeader,
  waitForAllAssigned,
} from '../../../framework/apiserver/controller-fixture.ts'
import { buildNamespace, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { createSeededRandomInt } from '../../../framework/seeded-random.ts'
import { RequestDelayingProxy } from './request-delaying-proxy.ts'

const POOL_SIZE = 12
const LEASE = '/apis/coordination.k8s.io/v1/namespaces/metallb-system/leases/metallb-controller'
const KILL_COUNT = 15
let server: ApiServer
let proxy: RequestDelayingProxy

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await applyManifests(server.client, [
    buildNamespace(),
    ...buildRbacManifests('metallb-system'),
    buildPool('a', `192.0.2.1-192.0.2.${POOL_SIZE}`),
  ])
  proxy = await RequestDelayingProxy.start(server)
})
after(async () => {
  proxy.close()
  await server.stop()
})
beforeEach(async () => {
  for (const name of (await listAssignedAddresses(server)).keys()) await server.client.delete(buildService(name))
})

/**
 * Deletes the Lease, which would stay valid for 4 s after the leader's death. These tests cover what happens
 * afterwards.
 */
async function deleteLease(): Promise<void> {
  await server.client.send('DELETE', LEASE)
}

type CrashPoint = Readonly<{ name: string; shouldHold: (request: string) => boolean; isDelivered: boolean }>
const isStatus = (request: string) => request === `PATCH ${SERVICES_PATH}/web/status`
const isEvent = (request: string) => request.startsWith('POST /api/v1/namespaces/default/events')
const CRASH_POINTS: readonly CrashPoint[] = [
  { name: 'a status write is in flight and gets lost', shouldHold: isStatus, isDelivered: false },
  { name: 'a status write is in flight and arrives later', shouldHold: isStatus, isDelivered: true },
  { name: 'the status is written but the event is not', shouldHold: isEvent, isDelivered: false },
  { name: 'an event is in flight and arrives later', shouldHold: isEvent, isDelivered: true },
  {
    name: 'pool counters are in flight',
    shouldHold: (request) => request.includes('/ipaddresspools/'),
    isDelivered: false,
  },
  { name: 'the Lease is being renewed', shouldHold: (request) => request.includes('/leases/'), isDelivered: true },
]
for (const { name, shouldHold, isDelivered } of CRASH_POINTS) {
  test(`allocations stay consistent when the controller is killed while ${name}`, async () => {
    const controller = await startLeader(proxy.kubeconfig)
    await server.client.create(buildService('old'))
    const old = (await waitForAllAssigned(server, POOL_SIZE)).get('old')
    await sleep(1200) // Wait until no write for the Service `old` is in flight.
    const arrived = proxy.hold(shouldHold)
    await server.client.create(buildService('web'))
    await arrived
    await controller.kill()
    const seen = (await listAssignedAddresses(server)).get('web')
    if (isDelivered) proxy.release()
    else proxy.drop()
    await deleteLease()
    await server.client.create(buildService('young'))
    const next = await startLeader(server.createKubeconfig('controller'))
    const addresses = await waitForAllAssigned(server, POOL_SIZE)
    assertValidAllocations(addresses, POOL_SIZE, name)
    assert.equal(addresses.get('old'), old)
    if (seen !== '') assert.equal(addresses.get('web'), seen)
    assert.equal(await next.stop(), 0)
  })
}

test(`allocations stay consistent across ${KILL_COUNT} controller kills at random moments`, async (context) => {
  const seed = Date.now() % 1_000_000
  context.diagnostic(`seed ${seed}`)
  const randomInt = createSeededRandomInt(seed)
  const present = new Map<string, number>()
  let known = new Map<string, string>()

  const mutateService = async () => {
    const name = `s${randomInt(POOL_SIZE + 4)}`
    if (randomInt(3) > 0 || !present.has(name)) {
      const port = 1 + randomInt(1000)
      await server.client.apply(buildService(name, { ports: [{ name: 'http', protocol: 'TCP', port }] }))
      present.set(name, port)
      return
    }
    await server.client.delete(buildService(name))
    present.delete(name)
    known.delete(name) // A later Service with this name is a different object.
  }

  for (let kill = 1; kill <= KILL_COUNT; kill++) {
    const controller = startController(server.createKubeconfig('controller'))
    // Kill some controllers during startup and others while they are leading.
    if (randomInt(4) > 0) await controller.waitForLog('leading')
    else await sleep(randomInt(600))
    for (let left = randomInt(10); left > 0; left--) {
      await mutateService()
      if (randomInt(2) === 0) await sleep(randomInt(15))
    }

    await controller.kill()
    await deleteLease()

    const addresses = await listAssignedAddresses(server)
    assertValidAllocations(addresses, POOL_SIZE, `kill ${kill}`)
    for (const [name, ip] of known) {
      assert.equal(addresses.get(name), ip, `kill ${kill}: the address of ${name} changed`)
    }
    known = new Map([...addresses].filter(([name, ip]) => ip !== '' && present.has(name)))
  }

  const last = await startLeader(server.createKubeconfig('controller'))
  const addresses = await waitForAllAssigned(server, POOL_SIZE)
  assertValidAllocations(addresses, POOL_SIZE, 'at the end')
  for (const [name, ip] of known) assert.equal(addresses.get(name), ip, `at the end: the address of ${name} changed`)
  assert.equal(await last.stop(), 0)
})
