// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import {
  type DesiredHealthCheck,
  HEALTH_CHECK_INTERVAL_MS,
  HealthCheckScheduler,
  type HealthCheckTarget,
  type HealthProbeResult,
  IntervalOffsetAllocator,
  MAX_CONCURRENT_PROBES_PER_TENANT,
} from './scheduler.ts'

const OK: HealthProbeResult = { ok: true }
const BAD: HealthProbeResult = { ok: false, reason: 'status 503' }
const ROOT_CHECK: DesiredHealthCheck = { port: 8080, path: '/', tenants: ['a'] }
const HEALTHZ: DesiredHealthCheck = { port: 8080, path: '/healthz', tenants: ['a'] }
const buildChecks = (count: number): DesiredHealthCheck[] =>
  Array.from({ length: count }, (_, i) => ({ port: 10_000 + i, path: '/', tenants: ['a'] }))

/**
 * Creates a scheduler whose probes are resolved by the given function, from the target and its number of earlier
 * probes. A promise that never settles simulates a hung probe.
 */
function setUp(results: (target: HealthCheckTarget, before: number) => HealthProbeResult | Promise<HealthProbeResult>) {
  const clock = new SimClock()
  const probes: { port: number; atMs: number }[] = []
  const changes: string[] = []
  const counts = new Map<string, number>()
  let [running, maxRunning] = [0, 0]
  const probe = async (target: HealthCheckTarget) => {
    const key = `${target.port}${target.path}`
    const before = counts.get(key) ?? 0
    counts.set(key, before + 1)
    probes.push({ port: target.port, atMs: clock.monotonicMs() })
    maxRunning = Math.max(maxRunning, ++running)
    try {
      return await results(target, before)
    } finally {
      running--
    }
  }
  const tested = new HealthCheckScheduler({
    probe,
    clock,
    onChange: (target, state, reason) =>
      changes.push(`${clock.monotonicMs()} ${target.port}${target.path} ${state}: ${reason}`),
  })
  return { clock, probes, changes, scheduler: tested, getMaxConcurrency: () => maxRunning }
}

const resolveAfter = (delayMs: number, clock: SimClock, result: HealthProbeResult) =>
  new Promise<HealthProbeResult>((resolve) => void clock.after(delayMs, () => resolve(result)))
const hang = () => new Promise<HealthProbeResult>(() => undefined)

test('HealthCheckScheduler reports passing after two successes and failing after three failures, and nothing in between', async () => {
  const results = [OK, OK, OK, BAD, BAD, OK, BAD, BAD, BAD, BAD, OK, OK]
  const { clock, changes, scheduler } = setUp((_gate, before) => results[before] ?? OK)
  scheduler.set([ROOT_CHECK])
  assert.equal(scheduler.getStatus(ROOT_CHECK), 'unknown')
  await clock.advance(results.length * HEALTH_CHECK_INTERVAL_MS)
  assert.deepEqual(changes, [
    '2000 8080/ passing: 2 consecutive successful probes',
    '16000 8080/ failing: status 503',
    '22000 8080/ passing: 2 consecutive successful probes',
  ])
  assert.equal(scheduler.getStatus(ROOT_CHECK), 'passing')
})

test('HealthCheckScheduler reports failure both for a health check that never succeeds and for one that stops succeeding', async () => {
  const { clock, scheduler } = setUp((target, before) => (target.path === '/' && before < 2 ? OK : BAD))
  scheduler.set([ROOT_CHECK, HEALTHZ])
  await clock.advance(6 * HEALTH_CHECK_INTERVAL_MS)
  assert.deepEqual([scheduler.getStatus(ROOT_CHECK), scheduler.getStatus(HEALTHZ)], ['failing', 'failing'])
})

test('HealthCheckScheduler deduplicates identical checks and probes different paths on one port separately', async () => {
  const { clock, probes, scheduler } = setUp(() => OK)
  scheduler.set([ROOT_CHECK, { ...ROOT_CHECK }, HEALTHZ])
  await clock.advance(HEALTH_CHECK_INTERVAL_MS - 1)
  assert.deepEqual(
    probes.map(({ atMs }) => atMs),
    [0, 20],
  )
})

test('HealthCheckScheduler.set keeps the status of an existing check and resets one that was removed and re-added', async () => {
  const { clock, probes, changes, scheduler } = setUp(() => OK)
  scheduler.set([ROOT_CHECK, HEALTHZ])
  await clock.advance(HEALTH_CHECK_INTERVAL_MS + 500)
  assert.equal(changes.length, 2)
  scheduler.set([ROOT_CHECK])
  assert.deepEqual([scheduler.getStatus(ROOT_CHECK), scheduler.getStatus(HEALTHZ)], ['passing', 'unknown'])
  scheduler.set([ROOT_CHECK, HEALTHZ])
  assert.deepEqual([scheduler.getStatus(ROOT_CHECK), scheduler.getStatus(HEALTHZ)], ['passing', 'unknown'])
  probes.length = 0
  await clock.advance(HEALTH_CHECK_INTERVAL_MS - 1)
  assert.equal(probes.length, 2)
})

test("HealthCheckScheduler spreads 200 health checks over the probe interval and keeps each check's offset in it", async () => {
  const { clock, probes, scheduler } = setUp(() => OK)
  await clock.advance(777)
  scheduler.set(buildChecks(200))
  await clock.advance(10 * HEALTH_CHECK_INTERVAL_MS - 1)
  const perPhase = new Map<number, number>()
  for (const { atMs } of probes) perPhase.set(atMs, (perPhase.get(atMs) ?? 0) + 1)
  assert.equal(Math.max(...perPhase.values()), 2)
  assert.equal(probes.length, 2000)
  for (const port of [10_000, 10_123]) {
    const times = probes.filter((one) => one.port === port).map(({ atMs }) => atMs)
    assert.ok(times.every((atMs, i) => i === 0 || atMs - (times[i - 1] ?? 0) === HEALTH_CHECK_INTERVAL_MS))
  }
})

test('HealthCheckScheduler treats a hung probe as failed without delaying other probes', async () => {
  const { clock, probes, changes, scheduler } = setUp((target) => (target.port < 10_020 ? hang() : OK))
  scheduler.set(buildChecks(40))
  await clock.advance(4 * HEALTH_CHECK_INTERVAL_MS)
  const good = probes.filter(({ port }) => port >= 10_020)
  assert.equal(good.length, 80)
  assert.ok(changes.some((line) => line.includes('10000/ failing: the probe did not finish within 1500 ms')))
  assert.equal(changes.filter((line) => line.includes('failing')).length, 20)
  assert.equal(changes.filter((line) => line.includes('passing')).length, 20)
})

test('HealthCheckScheduler runs at most 50 probes per tenant concurrently and serves waiting checks fairly', async () => {
  const fixture: ReturnType<typeof setUp> = setUp(() => resolveAfter(1000, fixture.clock, BAD))
  fixture.scheduler.set(buildChecks(300))
  await fixture.clock.advance(20_000)
  assert.equal(fixture.getMaxConcurrency(), MAX_CONCURRENT_PROBES_PER_TENANT)
  assert.ok(
    fixture.probes.length > 900,
    `only ${fixture.probes.length} probes were sent: the probe slots are underused`,
  )
  const counts = new Map<number, number>()
  for (const { port } of fixture.probes) counts.set(port, (counts.get(port) ?? 0) + 1)
  assert.equal(counts.size, 300)
  assert.ok(Math.max(...counts.values()) - Math.min(...counts.values()) <= 1)
  assert.ok(buildChecks(300).every((target) => fixture.scheduler.getStatus(target) === 'failing'))
})

test('HealthCheckScheduler.close stops all probes and ignores the results of running ones', async () => {
  const fixture: ReturnType<typeof setUp> = setUp(() => resolveAfter(100, fixture.clock, OK))
  fixture.scheduler.set(buildChecks(120))
  await fixture.clock.advance(HEALTH_CHECK_INTERVAL_MS + 50)
  const probes = fixture.probes.length
  fixture.scheduler.close()
  await fixture.clock.advance(10 * HEALTH_CHECK_INTERVAL_MS)
  assert.equal(fixture.probes.length, probes)
  assert.deepEqual(fixture.changes, [])
  assert.equal(fixture.clock.pendingTimerCount, 0)
})

test('HealthCheckScheduler allows the onChange callback to replace the set of checks', async () => {
  const clock = new SimClock()
  const changes: string[] = []
  let probes = 0
  const scheduler = new HealthCheckScheduler({
    probe: () => {
      probes++
      return hang()
    },
    clock,
    onChange: (target, state) => {
      changes.push(`${target.path} ${state}`)
      scheduler.set(target.path === '/' ? [HEALTHZ] : [])
    },
  })
  scheduler.set([ROOT_CHECK])
  await clock.advance(20 * HEALTH_CHECK_INTERVAL_MS)
  assert.deepEqual(changes, ['/ failing', '/healthz failing'])
  assert.equal(probes, 6)
  assert.equal(clock.pendingTimerCount, 0)
})

test('HealthCheckScheduler frees the time slots of removed health checks, so that a single check is probed immediately', async () => {
  const { clock, probes, scheduler } = setUp(() => OK)
  scheduler.set(buildChecks(50))
  scheduler.set([ROOT_CHECK])
  await clock.advance(0)
  assert.deepEqual(probes, [{ port: ROOT_CHECK.port, atMs: 0 }])
})

const PHASE_CASES: Readonly<{ name: string; phaseMs: number; before: number[]; expected: number[] }>[] = [
  { name: 'assigns the current phase to the first event', phaseMs: 0, before: [], expected: [0] },
  { name: 'assigns the next phase rather than one that has passed', phaseMs: 30, before: [], expected: [40] },
  { name: 'wraps around at the end of the interval', phaseMs: 1990, before: [], expected: [0] },
  {
    name: 'assigns consecutive phases to events added at the same time',
    phaseMs: 50,
    before: [60, 80],
    expected: [100],
  },
  { name: 'wraps around if all later phases are in use', phaseMs: 1950, before: [1960, 1980], expected: [0] },
]
for (const { name, phaseMs, before, expected } of PHASE_CASES) {
  test(`when spreading health check probes over the interval, IntervalOffsetAllocator ${name}`, () => {
    const allocator = new IntervalOffsetAllocator({ intervalMs: 2000, phaseCount: 100 })
    for (const atMs of before) assert.equal(allocator.allocate(atMs), atMs)
    assert.deepEqual([allocator.allocate(phaseMs)], expected)
  })
}

test('the health check scheduler spreads 200 probes evenly over the interval and reuses a released time slot first', () => {
  const allocator = new IntervalOffsetAllocator({ intervalMs: 2000, phaseCount: 100 })
  const counts = new Map<number, number>()
  for (let i = 0; i < 200; i++) {
    const atMs = allocator.allocate(700)
    counts.set(atMs, (counts.get(atMs) ?? 0) + 1)
  }
  assert.deepEqual(new Set(counts.values()), new Set([2]))
  assert.equal(counts.size, 100)
  allocator.release(1240)
  assert.equal(allocator.allocate(0), 1240)
})
