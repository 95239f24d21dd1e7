// SPDX-License-Identifier: Apache-2.0
/**
 * Measures address allocation: for all Services from scratch, for all Services after a restart or a change of the IPv6
 * prefix, and for one Service among many.
 */

import assert from 'node:assert/strict'
import { performance } from 'node:perf_hooks'
import { AllocationTable } from '../../src/ipam/allocation-table.ts'
import { Allocator } from '../../src/ipam/allocator.ts'
import { convergeService } from '../../src/ipam/converge-service.ts'
import type { Service } from '../../src/model/service/service.ts'
import { convergeServiceBatch } from '../framework/builders/ipam/allocator-fixture.ts'
import {
  applyAllocationToService,
  buildPool,
  buildService,
  PREFER_DUAL_STACK,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
} from '../framework/builders/ipam/parsed-objects.ts'
import { buildRatio, type Measurement, median } from './measurement.ts'

const SERVICE_COUNT = 10_000
const RUNS = 5
const BASELINE_SERVICE_COUNT = 1000
const CHANGES = 1000
/** Allows for cache misses. A cost per Service that is linear in the number of Services would give 10. */
const MAX_GROWTH = 3
const POOLS = [buildPool('a', '10.0.0.0/16 2001:db8::/64')]

type Workload = Readonly<{ name: string; services: readonly Service[] }>

const shared = withMetallbAnnotations({ 'allow-shared-ip': 'k' })
const WORKLOADS: readonly Workload[] = [
  buildWorkload('Services', () => ({})),
  buildWorkload('dual-stack Services', () => PREFER_DUAL_STACK),
  buildWorkload('Services with one sharing key and one port', () => shared),
  buildWorkload('Services with one sharing key and many ports', (i) => ({
    ...shared,
    ...withPorts(`TCP/${i % 500}`, `UDP/${i % 7}`),
  })),
]

/** Dual-stack Services with addresses of another prefix. Every second suffix is outside the new range. */
const RENUMBERED = buildWorkload('', (i) => ({
  ...PREFER_DUAL_STACK,
  ...withIngressIps(`10.0.${i >> 8}.${i & 255}`, `2001:db8:1::${i % 2}:${i}`),
})).services
const RENUMBERED_POOLS = [buildPool('a', '10.0.0.0/16 2001:db8::/112')]

function buildWorkload(name: string, buildFields: (index: number) => Partial<Service>): Workload {
  return { name, services: Array.from({ length: SERVICE_COUNT }, (_, i) => buildService(`web-${i}`, buildFields(i))) }
}

/** Compares the time per Service among 10,000 Services with that among 1,000, as medians of five alternating runs. */
export async function bench(): Promise<Measurement[]> {
  const measurements = WORKLOADS.flatMap(({ name, services }) => {
    const allocated = [...convergeServiceBatch(new AllocationTable(POOLS), services)].map(([before, result]) =>
      applyAllocationToService(before, result),
    )
    return [
      measureGrowth(`ipam: ${name}, from nothing`, services, measureAllocateAll),
      measureGrowth(`ipam: ${name}, restart`, allocated, measureAllocateAll),
      measureGrowth(`ipam: ${name}, one changed`, allocated, measureSingleChange),
    ]
  })
  return [...measurements, measureGrowth('ipam: dual-stack Services, new prefix', RENUMBERED, measurePrefixChange)]
}

function measureGrowth(
  name: string,
  services: readonly Service[],
  measure: (services: readonly Service[]) => number,
): Measurement {
  const few = services.slice(0, BASELINE_SERVICE_COUNT)
  const runs = Array.from({ length: RUNS }, () => ({ ms: measure(services), baselineMs: measure(few) }))
  const times = { ms: median(runs.map(({ ms }) => ms)), baselineMs: median(runs.map(({ baselineMs }) => baselineMs)) }
  return buildRatio(`${name}, per Service, among 10,000 against among 1,000`, times, MAX_GROWTH)
}

/** Returns the mean milliseconds per Service. */
function measureAllocateAll(services: readonly Service[]): number {
  const elapsedMs = measureMs(() => {
    for (const [{ key }, { allocation }] of convergeServiceBatch(new AllocationTable(POOLS), services)) {
      assert(allocation, key)
    }
  })
  return elapsedMs / services.length
}

/** Returns the mean milliseconds per Service for the pass that starts the grace period, and the one that ends it. */
function measurePrefixChange(services: readonly Service[]): number {
  const entries = new Map(services.map((service) => [service.key, { service, readable: true, lastEvents: null }]))
  let isInGracePeriod = true
  const allocator = new Allocator(entries, () => isInGracePeriod)

  const elapsedMs = measureMs(() => {
    allocator.configure({ pools: RENUMBERED_POOLS, pendingPools: [] }, '')
    for (const _ of allocator.reconcile());

    isInGracePeriod = false
    for (const key of entries.keys()) allocator.requeue(key)
    for (const _ of allocator.reconcile());
  })

  assert.deepEqual(allocator.table.getAllocation('default/web-998')?.ips, ['10.0.3.230', '2001:db8::998'])
  return elapsedMs / services.length
}

/** Returns the mean milliseconds to release a Service's address and allocate the first free address to it again. */
function measureSingleChange(services: readonly Service[]): number {
  const table = new AllocationTable(POOLS)
  for (const _ of convergeServiceBatch(table, services));
  const changed = services
    .filter((_, i) => i % (services.length / CHANGES) === 0)
    .map((changedService) => ({ ...changedService, ingress: [] }))
  const elapsedMs = measureMs(() => {
    for (const changedService of changed) {
      table.release(changedService.key)
      assert(convergeService(table, changedService).allocation, changedService.key)
    }
  })
  return elapsedMs / changed.length
}

function measureMs(work: () => void): number {
  const start = performance.now()
  work()
  return performance.now() - start
}
