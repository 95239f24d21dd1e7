// SPDX-License-Identifier: Apache-2.0
/** Tests several controller replicas against one API server, with leader handovers, pauses, crashes and late writes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimControllerReplica } from '../../test/framework/fake/controller-replica.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { parseServiceStatus } from '../ipam/service-status.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { Controller } from './controller.ts'

const POOL_SIZE = 8
const buildMetadata = (name: string, namespace: string) => ({ name, namespace, labels: {}, annotations: {} })
const pool: KubeObject = {
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: buildMetadata('a', 'metallb-system'),
  spec: { addresses: [`192.0.2.10-192.0.2.${9 + POOL_SIZE}`] },
}
const buildService = (name: string, spec: object = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: buildMetadata(name, 'default'),
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
})

const create = (options: ConstructorParameters<typeof Controller>[0]) => new Controller(options)
const noDelay = { create, delay: () => 0 }
const waitTicks = async (count: number) => {
  for (let left = count; left > 0; left--) await new Promise(setImmediate)
}

function getIp(api: MemoryApiServer, name: string): string {
  const object = api.objects.get(`Service/default/${name}`)
  return object ? parseServiceStatus(object).ips.join() : 'gone'
}

function readAssignments(api: MemoryApiServer): Map<string, string> {
  const services = [...api.objects.values()].filter(({ kind }) => kind === 'Service')
  return new Map(services.map((object) => [object.metadata.name, parseServiceStatus(object).ips.join()]))
}

async function createFixture(...objects: readonly KubeObject[]) {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(pool, ...objects)
  const [one, two] = [new SimControllerReplica(api, noDelay), new SimControllerReplica(api, noDelay)]
  await one.controller.start()
  await two.controller.start()
  return { api, one, two }
}

test('Controller on standby neither reconciles nor writes', async () => {
  const { api, one } = await createFixture(buildService('web'))
  await waitTicks(20)
  assert.deepEqual([api.statusWrites, one.controller.isLeader], [[], false])
})

test('Controller writes nothing after a leader handover if all Services are up to date', async () => {
  const { api, one, two } = await createFixture(buildService('web'), buildService('db'))
  await one.lead()
  await one.controller.idle()
  await waitTicks(50)
  await one.controller.stop()
  const before = readAssignments(api)
  const [writes, events] = [api.statusWrites.length, api.eventWrites.length]
  await two.lead()
  await two.controller.idle()
  await new Promise((resolve) => setTimeout(resolve, 20))
  assert.deepEqual(readAssignments(api), before)
  assert.deepEqual([api.statusWrites.length, api.eventWrites.length], [writes, events])
})

test('Controller retries an in-flight status write with the same address after the Service is updated', async () => {
  const { api, one } = await createFixture()
  await one.lead()
  const gate = Promise.withResolvers<void>()
  one.requestBarrier = gate.promise
  api.apply(buildService('web'))
  await waitTicks(10)
  api.apply(buildService('web', { ports: [{ port: 81 }] }))
  await waitTicks(10)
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
  const [late, held] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  one.requestBarrier = late.promise
  api.apply(buildService('z'))
  await waitTicks(10) // Service z is allocated the first address, and its write is still in flight.
  api.delete('Service', 'default', 'z-gone')
  two.requestBarrier = held.promise
  api.apply(buildService('a'))
  one.mayWrite = false // The replica is paused: it has not seen Service a or the expiry of its Lease.
  await two.lead()
  await waitTicks(10)
  late.resolve()
  await waitTicks(10)
  assert.equal(getIp(api, 'z'), '192.0.2.10', 'the late write arrived')
  held.resolve()
  await two.controller.idle()
  await waitTicks(20)
  assert.deepEqual([getIp(api, 'a'), getIp(api, 'z')].toSorted(), ['192.0.2.10', '192.0.2.11'])
  one.follow()
  assert.ok(api.outdatedWrites.length > 0)
})

test('Controller adopts a free address that another writer assigned while its write was in flight', async () => {
  const { api, one } = await createFixture()
  await one.lead()
  const gate = Promise.withResolvers<void>()
  one.requestBarrier = gate.promise
  api.apply(buildService('web'))
  await waitTicks(10)
  const web = api.objects.get('Service/default/web')
  assert.ok(web)
  api.apply({ ...web, status: { loadBalancer: { ingress: [{ ip: '192.0.2.15' }] } } })
  await waitTicks(10)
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
    await waitTicks(20)
    assert.deepEqual([getIp(api, 'web'), getIp(api, 'evil')], ['192.0.2.10', '192.0.2.10'])
    one.kill()
    api.apply(buildSharingService('evil', { ...change, year: 2020 }))
    await two.lead()
    await two.controller.idle()
    await waitTicks(20)
    assert.deepEqual([getIp(api, 'web'), getIp(api, 'evil')], ['192.0.2.10', '192.0.2.11'])
  })
}

test('Controller never duplicates or loses an address when leaders overlap, pause, hand over and crash (200 random runs)', async () => {
  for (let seed = 1; seed <= 200; seed++) await runRandomHistory(seed)
})

async function runRandomHistory(seed: number): Promise<void> {
  const roll = createRandomInt(seed)
  const api = new MemoryApiServer({ versioned: true })
  api.apply(pool)
  const startReplica = async () => {
    const replica = new SimControllerReplica(api, { create, delay: () => roll(4) })
    await replica.controller.start()
    return replica
  }
  let replicas = [await startReplica(), await startReplica()]
  await replicas[0]?.lead()
  api.apply(buildService('old-1'), buildService('old-2'), buildService('old-3'))
  for (const replica of replicas) await waitUntilIdle(replica)
  const old = readUntouchedAssignments(api)
  for (let step = 0; step < 40; step++) {
    const name = `s${roll(12)}`
    const replica = replicas[roll(replicas.length)]
    const action = roll(12)
    if (action < 5) api.apply(buildService(name, { ports: [{ port: 80 + roll(3) }] }))
    else if (action < 7) api.delete('Service', 'default', name)
    else if (action < 9) void replica?.lead()
    else if (action === 9) replica?.follow()
    else if (action === 10 && replica) {
      replica.kill()
      replicas = [...replicas.filter((other) => other !== replica), await startReplica()]
    } else if (replica) replica.mayWrite = roll(2) === 0
    await waitTicks(roll(6))
  }
  for (const replica of replicas) replica.follow()
  await waitTicks(10)
  const last = await startReplica()
  await last.lead()
  await waitUntilIdle(last)
  assertValidAssignments(api, `seed ${seed}`)
  assert.deepEqual(readUntouchedAssignments(api), old, `seed ${seed}: an untouched Service changed its address`)
  const before = readAssignments(api)
  last.kill()
  const next = await startReplica()
  await next.lead()
  await waitUntilIdle(next)
  assert.deepEqual(readAssignments(api), before, `seed ${seed}: a leader handover changed an assignment`)
  await next.controller.stop()
}

function readUntouchedAssignments(api: MemoryApiServer): string[] {
  return [...readAssignments(api)].flatMap(([name, ip]) => (name.startsWith('old') ? [`${name} ${ip}`] : []))
}

async function waitUntilIdle({ controller }: SimControllerReplica): Promise<void> {
  for (let times = 0; times < 5; times++) {
    await controller.idle()
    await waitTicks(10)
  }
}

function assertValidAssignments(api: MemoryApiServer, label: string): void {
  const held = [...readAssignments(api).values()]
  const ips = held.filter((ip) => ip !== '')
  assert.equal(
    new Set(ips).size,
    ips.length,
    `${label}: an address was assigned twice: ${JSON.stringify([...readAssignments(api)])}`,
  )
  assert.equal(
    ips.length,
    Math.min(POOL_SIZE, held.length),
    `${label}: a Service is pending although the pool has free addresses: ${JSON.stringify([...readAssignments(api)])}`,
  )
}

function createRandomInt(seed: number): (sides: number) => number {
  let state = seed
  return (sides) => {
    state = (state * 1_103_515_245 + 12_345) % 2_147_483_648
    return Math.floor((state / 2_147_483_648) * sides)
  }
}
