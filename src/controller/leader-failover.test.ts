// SPDX-License-Identifier: Apache-2.0
/** Tests several controller replicas against one API server, with leader changes, pauses, crashes and late writes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  buildService,
  createController,
  POOL,
  readAssignments,
} from '../../test/framework/builders/ipam/leader-failover-fixture.ts'
import { flushEventLoop } from '../../test/framework/fake/clock.ts'
import { SimControllerReplica } from '../../test/framework/fake/controller-replica.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { parseServiceStatus } from '../ipam/service-status.ts'
import type { KubeObject } from '../lib/kube-object.ts'

const noDelay = { create: createController, delay: () => 0 }

function getIp(api: MemoryApiServer, name: string): string {
  const object = api.objects.get(`Service/default/${name}`)
  return object ? parseServiceStatus(object).ips.join() : 'gone'
}

async function createFixture(...objects: readonly KubeObject[]) {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(POOL, ...objects)
  const [one, two] = [new SimControllerReplica(api, noDelay), new SimControllerReplica(api, noDelay)]
  await one.controller.start()
  await two.controller.start()
  return { api, one, two }
}

test('Controller on standby neither reconciles nor writes', async () => {
  const { api, one } = await createFixture(buildService('web'))
  await flushEventLoop()
  assert.deepEqual([api.statusWrites, one.controller.isLeader], [[], false])
})

test('Controller writes nothing after a leader change if all Services are up to date', async () => {
  const { api, one, two } = await createFixture(buildService('web'), buildService('db'))
  await one.lead()
  await one.controller.idle()
  await flushEventLoop()
  await one.controller.stop()
  const before = readAssignments(api)
  const [writes, events] = [api.statusWrites.length, api.eventWrites.length]
  await two.lead()
  await two.controller.idle()
  await sleep(20)
  assert.deepEqual(readAssignments(api), before)
  assert.deepEqual([api.statusWrites.length, api.eventWrites.length], [writes, events])
})

test('Controller retries an in-flight status write with the same address after the Service is updated', async () => {
  const { api, one } = await createFixture()
  await one.lead()
  const gate = Promise.withResolvers<void>()
  one.requestBarrier = gate.promise
  api.apply(buildService('web'))
  await flushEventLoop()
  api.apply(buildService('web', { ports: [{ port: 81 }] }))
  await flushEventLoop()
  one.requestBarrier = Promise.resolve()
  gate.resolve()
  await one.controller.idle()
  assert.equal(getIp(api, 'web'), '192.0.2.10')
  assert.equal(api.outdatedWrites.length, 1)
  assert.equal(api.eventWrites.filter(({ reason }) => reason === 'IPAllocated').length, 1)
})

test('Controller keeps an address written late by a paused leader and gives the other Service a different one', async () => {
  const { api, one, two } = await createFixture()
  await one.lead()
  await one.controller.idle()

  // The old leader gives Service z the first address, but its write hangs.
  const oldWrite = Promise.withResolvers<void>()
  one.requestBarrier = oldWrite.promise
  api.apply(buildService('z'))
  await flushEventLoop()
  api.delete('Service', 'default', 'z-gone')

  // It is paused, and misses Service a and the end of its Lease. The new leader's writes hang too.
  const newWrites = Promise.withResolvers<void>()
  two.requestBarrier = newWrites.promise
  api.apply(buildService('a'))
  one.mayWrite = false
  await two.lead()
  await flushEventLoop()

  oldWrite.resolve()
  await flushEventLoop()
  assert.equal(getIp(api, 'z'), '192.0.2.10', 'the late write arrived')

  newWrites.resolve()
  await two.controller.idle()
  await flushEventLoop()
  assert.deepEqual([getIp(api, 'a'), getIp(api, 'z')].toSorted(), ['192.0.2.10', '192.0.2.11'])

  one.follow()
  assert.ok(api.outdatedWrites.length > 0)
})

test('Controller knows every stored address when its term begins, even if its watch lags behind', async () => {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(POOL)
  let lagTicks = 0
  const one = new SimControllerReplica(api, noDelay)
  const two = new SimControllerReplica(api, { create: createController, delay: () => lagTicks })
  await one.controller.start()
  await two.controller.start()

  // The standby misses the Service z, to which the leader gives the first address.
  lagTicks = 1000
  await one.lead()
  api.apply(buildService('z'))
  await flushEventLoop()
  await one.controller.stop()
  assert.equal(getIp(api, 'z'), '192.0.2.10')

  await two.lead()

  assert.deepEqual(
    [...two.controller.view.services.values()].map(({ service }) => service.key),
    ['default/z'],
  )
  await two.controller.stop()
})

test('Controller adopts a free address that another writer assigned while its write was in flight', async () => {
  const { api, one } = await createFixture()
  await one.lead()
  const gate = Promise.withResolvers<void>()
  one.requestBarrier = gate.promise
  api.apply(buildService('web'))
  await flushEventLoop()
  const web = api.objects.get('Service/default/web')
  assert.ok(web)
  api.apply({ ...web, status: { loadBalancer: { ingress: [{ ip: '192.0.2.15' }] } } })
  await flushEventLoop()
  gate.resolve()
  await one.controller.idle()
  assert.equal(getIp(api, 'web'), '192.0.2.15')
})

const buildSharingService = (name: string, { port = [80], key = 'k', year = 2026 }): KubeObject => {
  const { metadata, ...rest } = buildService(name, { ports: port.map((each) => ({ port: each })) })
  const annotations = { 'metallb.io/allow-shared-ip': key }
  return { ...rest, metadata: { ...metadata, annotations, creationTimestamp: `${year}-01-01T00:00:00Z` } }
}
const CONFLICTING_CHANGES: Readonly<{ name: string; change: { port?: number[]; key?: string } }>[] = [
  { name: "adds the other Service's port", change: { port: [81, 80] } },
  { name: 'changes its sharing key', change: { port: [81], key: 'mine' } },
]
for (const { name, change } of CONFLICTING_CHANGES) {
  test(`Controller evicts the older Service from a shared address if it ${name} while there is no leader`, async () => {
    const { api, one, two } = await createFixture(
      buildSharingService('web', {}),
      buildSharingService('evil', { port: [81], year: 2020 }),
    )
    await one.lead()
    await one.controller.idle()
    await flushEventLoop()
    assert.deepEqual([getIp(api, 'web'), getIp(api, 'evil')], ['192.0.2.10', '192.0.2.10'])
    one.kill()
    api.apply(buildSharingService('evil', { ...change, year: 2020 }))
    await two.lead()
    await two.controller.idle()
    await flushEventLoop()
    assert.deepEqual([getIp(api, 'web'), getIp(api, 'evil')], ['192.0.2.10', '192.0.2.11'])
  })
}
