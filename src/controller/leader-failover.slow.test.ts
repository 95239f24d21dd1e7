// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildService,
  createController,
  POOL,
  POOL_SIZE,
  readAssignments,
  waitTicks,
} from '../../test/framework/builders/ipam/leader-failover-fixture.ts'
import { flushEventLoop } from '../../test/framework/fake/clock.ts'
import { SimControllerReplica } from '../../test/framework/fake/controller-replica.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { createSeededRandomInt } from '../../test/framework/seeded-random.ts'

test('Controller never duplicates or loses an address when leaders overlap, pause, hand over and crash (200 random runs)', async () => {
  for (let seed = 1; seed <= 200; seed++) await runRandomHistory(seed)
})

async function runRandomHistory(seed: number): Promise<void> {
  const roll = createSeededRandomInt(seed)
  const api = new MemoryApiServer({ versioned: true })
  api.apply(POOL)
  const startReplica = async () => {
    const replica = new SimControllerReplica(api, { create: createController, delay: () => roll(4) })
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
  await flushEventLoop()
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
  assert.deepEqual(readAssignments(api), before, `seed ${seed}: a leader change changed an assignment`)
  await next.controller.stop()
}

function readUntouchedAssignments(api: MemoryApiServer): string[] {
  return [...readAssignments(api)].flatMap(([name, ip]) => (name.startsWith('old') ? [`${name} ${ip}`] : []))
}

async function waitUntilIdle({ controller }: SimControllerReplica): Promise<void> {
  for (let times = 0; times < 5; times++) {
    await controller.idle()
    await flushEventLoop()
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
