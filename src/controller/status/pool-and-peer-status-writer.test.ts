// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { buildPoolObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { flushEventLoop } from '../../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { waitTimerTicks } from '../../../test/framework/fake/timer-ticks.ts'
import { ConfigObjectStatusCache } from '../../cluster-state/config-object-status-cache.ts'
import { StatusWriteQueue } from '../../daemon/status-write-queue.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { buildPoolStatus, PoolAndPeerStatusWriter } from './pool-and-peer-status-writer.ts'

const clock = { ...systemClock, after: (_delayMs: number, fire: () => void) => systemClock.after(0, fire) }
const A = { name: 'a', assignedIPv4: 1n, availableIPv4: 255n, assignedIPv6: 0n, availableIPv6: 0n }

function createFixture(counters = A) {
  const api = new MemoryApiServer({ versioned: true })
  const statuses = new ConfigObjectStatusCache(NAMESPACE)
  const writer = new StatusWriteQueue(api.createClient(), createLog('none'), clock)
  const status = new PoolAndPeerStatusWriter({
    listDesired: () => [buildPoolStatus(counters)],
    statuses,
    writer,
    clock,
    namespace: NAMESPACE,
  })
  const flush = async () => {
    await waitTimerTicks(5)
    await writer.waitForFlush()
  }
  return { api, statuses, status, flush }
}

test('PoolAndPeerStatusWriter does not rewrite unchanged pool counters', async () => {
  const { api, status, flush } = createFixture()
  api.apply(buildPoolObject('a', ['192.0.2.0/24']))
  for (let times = 3; times > 0; times--) {
    status.trigger()
    await flush()
  }
  assert.deepEqual(
    api.statusWrites.map((write) => write.status),
    [{ assignedIPv4: 1, availableIPv4: 255, assignedIPv6: 0, availableIPv6: 0, inUse: '1', free: '255' }],
  )
})

test('the IPAddressPool status contains human-readable counts of used and free addresses for each IP family', async () => {
  const { api, status, flush } = createFixture({ ...A, assignedIPv6: 2n, availableIPv6: 9_223_372_036_854_775_805n })
  api.apply(buildPoolObject('a', ['192.0.2.0/24', '2001:db8::/32']))
  status.trigger()
  await flush()
  const written = api.statusWrites[0]?.status
  assert.deepEqual([written?.['inUse'], written?.['free']], ['1 IPv4, 2 IPv6', '255 IPv4, many IPv6'])
})

test('PoolAndPeerStatusWriter writes the counters of a pool that is recreated while the configuration is stale', async () => {
  const { api, status, flush } = createFixture()
  status.trigger()
  await flush() // The pool is deleted but still part of the configuration in use.
  api.apply(buildPoolObject('a', ['192.0.2.0/24']))
  status.trigger()
  await flush()
  assert.ok(api.objects.get(`IPAddressPool/${NAMESPACE}/a`)?.['status'])
})

for (const end of ['drop', 'close'] as const) {
  test(`PoolAndPeerStatusWriter neither writes nor caches a status after ${end}() has been called`, async () => {
    const { api, statuses, status, flush } = createFixture()
    api.apply(buildPoolObject('a', ['192.0.2.0/24']))
    status[end]()
    status.trigger()
    await flush()
    assert.deepEqual([api.statusWrites, statuses.get('IPAddressPool', 'a')], [[], undefined])
  })
}

for (const { end, writesAll } of [
  { end: 'nothing', writesAll: true },
  { end: 'close', writesAll: true },
  { end: 'drop', writesAll: false },
] as const) {
  test(`PoolAndPeerStatusWriter yields among many pools, and writes ${writesAll ? 'the rest' : 'no more'} after ${end}`, async (t) => {
    let nowMs = 0
    t.mock.method(performance, 'now', () => nowMs)
    const names = Array.from({ length: 200 }, (_, index) => `pool-${index}`)
    function* listDesired() {
      for (const name of names) {
        nowMs++
        yield buildPoolStatus({ ...A, name })
      }
    }

    const statuses = new ConfigObjectStatusCache(NAMESPACE)
    const writer = new StatusWriteQueue(
      new MemoryApiServer({ versioned: true }).createClient(),
      createLog('none'),
      clock,
    )
    t.mock.method(writer, 'enqueueStatus', () => {})
    const status = new PoolAndPeerStatusWriter({ listDesired, statuses, writer, clock, namespace: NAMESPACE })
    const countWritten = () => names.filter((name) => statuses.get('IPAddressPool', name)).length

    status.trigger()
    while (countWritten() === 0) await nextIteration()
    const countAtPause = countWritten()
    if (end !== 'nothing') status[end]()
    await flushEventLoop()

    assert.ok(countAtPause < names.length)
    assert.equal(countWritten(), writesAll ? names.length : countAtPause)
  })
}
