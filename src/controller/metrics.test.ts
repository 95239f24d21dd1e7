// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  applyAllocationToService,
  buildPool,
  buildService,
  PREFER_DUAL_STACK,
  withMetallbAnnotations,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import { ALLOCATION_ERROR_CODES } from '../ipam/allocation-error.ts'
import { AllocationTable } from '../ipam/allocation-table.ts'
import { convergeService } from '../ipam/converge-service.ts'
import type { Clock } from '../lib/clock.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import type { Service } from '../model/service/service.ts'
import { AllocationCounters } from './allocation-counters.ts'
import { registerAllocatorMetrics, registerWebhookMetrics } from './metrics.ts'

/** Creates an allocation table with its metrics and a manually set clock. */
function createFixture(...pools: readonly ReturnType<typeof buildPool>[]) {
  const now = { ms: 1000 }
  const clock: Clock = {
    monotonicMs: () => now.ms,
    wallMs: () => 0,
    after: () => assert.fail('no timer must be started'),
  }
  const table = new AllocationTable(pools)
  const allocations = new AllocationCounters(clock)
  const metrics = new MetricRegistry()
  registerAllocatorMetrics(metrics, { getPoolCounters: () => table.getCounters(), allocations })
  const reconcile = (input: Service): Service => {
    const result = convergeService(table, input)
    allocations.recordResult(input, result, table)
    return applyAllocationToService(input, result)
  }
  /** Returns the non-zero rendered series of the named metric. */
  const readSeries = async (name: string) =>
    ((await metrics.render()).match(new RegExp(`^${name}\\{.*`, 'gm')) ?? []).filter((line) => !line.endsWith(' 0'))
  return { now, ledger: table, allocations, metrics, reconcile, readSeries }
}

const FAILURES = 'metallb_allocator_allocation_failures_total'
const ALLOCATED = 'metallb_allocator_addresses_allocated_total'

test("allocator metrics export pool size and usage under MetalLB's names and their aliases", async () => {
  const { reconcile, metrics } = createFixture(
    buildPool('a', '192.0.2.0/30 2001:db8::/126'),
    buildPool('b', '198.51.100.1/32'),
  )
  reconcile(buildService('default/web', PREFER_DUAL_STACK))
  const lines = (await metrics.render()).match(/^metallb_(allocator|ip)_[a-z46_]*addresses[a-z_]*\{pool="a"\} .*/gm)
  assert.deepEqual(lines, [
    'metallb_allocator_addresses_allocated_total{pool="a"} 2',
    'metallb_allocator_addresses_in_use{pool="a"} 2',
    'metallb_allocator_addresses_in_use_total{pool="a"} 2',
    'metallb_allocator_addresses_total{pool="a"} 8',
    'metallb_allocator_ipv4_addresses_in_use_total{pool="a"} 1',
    'metallb_allocator_ipv4_addresses_total{pool="a"} 4',
    'metallb_allocator_ipv6_addresses_in_use_total{pool="a"} 1',
    'metallb_allocator_ipv6_addresses_total{pool="a"} 4',
    'metallb_ip_addresses_in_use_total{pool="a"} 2',
    'metallb_ip_addresses_total{pool="a"} 8',
  ])
})

test('allocator metrics cap the size of a huge IPv6 pool at the int64 maximum', async () => {
  const { readSeries } = createFixture(buildPool('a', '2001:db8::/32'))
  assert.deepEqual(await readSeries('metallb_allocator_ipv6_addresses_total'), [
    'metallb_allocator_ipv6_addresses_total{pool="a"} 9223372036854776000',
  ])
})

test('webhook metrics export the certificate expiry time in seconds, and no series without a certificate', async () => {
  const webhooks = { expiresAtMs: (): number | null => null }
  const metrics = new MetricRegistry()
  registerWebhookMetrics(metrics, webhooks)
  assert.doesNotMatch(await metrics.render(), /^metallb_/m)
  webhooks.expiresAtMs = () => 1_800_000_000_000
  assert.match(await metrics.render(), /^metallb_webhook_certificate_expiration_timestamp_seconds 1800000000$/m)
})

test('allocator metrics drop the series of a deleted pool', async () => {
  const { ledger: table, metrics } = createFixture(buildPool('a', '192.0.2.0/30'), buildPool('b', '198.51.100.1/32'))
  table.setPools([buildPool('b', '198.51.100.1/32')])
  assert.doesNotMatch(await metrics.render(), /pool="a"/)
  table.setPools([])
  assert.doesNotMatch(await metrics.render(), /pool=/, 'no series without pools, as on a follower')
})

test('allocation failure counters start at 0 for every pool and reason, including the empty pool label', async () => {
  const { metrics } = createFixture(buildPool('a', '192.0.2.0/30'))
  const zeros = (await metrics.render()).match(new RegExp(`^${FAILURES}\\{.*\\} 0$`, 'gm'))
  assert.equal(zeros?.length, 2 * ALLOCATION_ERROR_CODES.length)
})

test('allocated address counter includes new allocations but not existing or adopted addresses', async () => {
  const { reconcile, readSeries } = createFixture(buildPool('a', '192.0.2.0/30'))
  const assigned = reconcile(buildService('default/web'))
  assert.deepEqual(await readSeries(ALLOCATED), [`${ALLOCATED}{pool="a"} 1`])
  reconcile(assigned)
  reconcile(buildService('default/old', { ingress: [{ ip: '192.0.2.3' }] }))
  assert.deepEqual(await readSeries(ALLOCATED), [`${ALLOCATED}{pool="a"} 1`])
})

test('the allocation failure metric increments when a Service gets no address, and again every minute while the failure persists', async () => {
  const { now, reconcile, readSeries, allocations } = createFixture(
    buildPool('a', '192.0.2.0/32'),
    buildPool('b', '198.51.100.1/32'),
  )
  const named = withMetallbAnnotations({ 'address-pool': 'a' })
  reconcile(buildService('default/first', named))
  const second = buildService('default/second', named)
  const expectedSeries = (count: number) => [`${FAILURES}{pool="a",reason="poolExhausted"} ${count}`]

  reconcile(second)
  assert.deepEqual(await readSeries(FAILURES), expectedSeries(1))

  now.ms += 59_999
  reconcile(second)
  assert.deepEqual(await readSeries(FAILURES), expectedSeries(1), 'a repeated failure is not counted as a new one')

  now.ms += 1
  assert.deepEqual(await readSeries(FAILURES), expectedSeries(2))
  now.ms += 600_000
  assert.deepEqual(await readSeries(FAILURES), expectedSeries(12))

  allocations.onServiceRemoved('default/second')
  now.ms += 600_000
  assert.deepEqual(
    await readSeries(FAILURES),
    expectedSeries(12),
    'the counter keeps its value after the Service is deleted',
  )
})

test('the allocation failure metric stops counting once the Service gets an address, the reason changes or leadership ends', async () => {
  const { now, reconcile, readSeries, allocations, ledger: table } = createFixture(buildPool('a', '192.0.2.0/32'))
  reconcile(buildService('default/first'))
  const second = buildService('default/second')

  reconcile(second)
  const [exhausted] = await readSeries(FAILURES)
  assert.match(
    exhausted ?? '',
    /pool="",reason="poolExhausted"\} 1$/,
    'the pool label is empty if no pool is requested',
  )

  // The reason changes.
  now.ms += 60_000
  reconcile(buildService('default/second', withMetallbAnnotations({ 'address-pool': 'nowhere' })))
  now.ms += 60_000
  assert.deepEqual(await readSeries(FAILURES), [
    `${FAILURES}{pool="",reason="unknownPool"} 2`,
    `${FAILURES}{pool="",reason="poolExhausted"} 2`,
  ])

  // The Service gets an address.
  table.release('default/first')
  reconcile(second)
  now.ms += 600_000
  assert.deepEqual(
    (await readSeries(FAILURES)).map((line) => line.slice(-1)),
    ['2', '2'],
  )

  // Another Service fails, and leadership ends.
  reconcile(buildService('default/third'))
  allocations.onTermEnd()
  now.ms += 600_000
  assert.match((await readSeries(FAILURES)).join(), /poolExhausted"\} 3$/)
})
