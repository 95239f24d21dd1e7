// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/sim/clock.ts'
import {
  Gates,
  INTERVAL_MS,
  MOST_AT_ONCE,
  type ProbeResult,
  type ProbeTarget,
  Spread,
  type WantedGate,
} from './gates.ts'

const OK: ProbeResult = { ok: true }
const BAD: ProbeResult = { ok: false, reason: 'status 503' }
const GATE: WantedGate = { port: 8080, path: '/', askers: ['a'] }
const HEALTHZ: WantedGate = { port: 8080, path: '/healthz', askers: ['a'] }
const many = (count: number): WantedGate[] =>
  Array.from({ length: count }, (_, i) => ({ port: 10_000 + i, path: '/', askers: ['a'] }))

/**
 * Creates a scheduler whose probes are resolved by the given function, from the target and its number of earlier
 * probes. A promise that never settles simulates a hung probe.
 */
function setUp(answers: (gate: ProbeTarget, before: number) => ProbeResult | Promise<ProbeResult>) {
  const clock = new SimClock()
  const asked: { port: number; atMs: number }[] = []
  const changes: string[] = []
  const counts = new Map<string, number>()
  let [now, most] = [0, 0]
  const probe = async (gate: ProbeTarget) => {
    const key = `${gate.port}${gate.path}`
    const before = counts.get(key) ?? 0
    counts.set(key, before + 1)
    asked.push({ port: gate.port, atMs: clock.monotonicMs() })
    most = Math.max(most, ++now)
    try {
      return await answers(gate, before)
    } finally {
      now--
    }
  }
  const tested = new Gates({
    probe,
    clock,
    onChange: (gate, state, why) => changes.push(`${clock.monotonicMs()} ${gate.port}${gate.path} ${state}: ${why}`),
  })
  return { clock, asked, changes, gates: tested, mostAtOnce: () => most }
}

const after = (delayMs: number, clock: SimClock, result: ProbeResult) =>
  new Promise<ProbeResult>((resolve) => void clock.after(delayMs, () => resolve(result)))
const hang = () => new Promise<ProbeResult>(() => undefined)

test('HealthCheckScheduler reports passing after two successes and failing after three failures, and nothing in between', async () => {
  const answers = [OK, OK, OK, BAD, BAD, OK, BAD, BAD, BAD, BAD, OK, OK]
  const { clock, changes, gates } = setUp((_gate, before) => answers[before] ?? OK)
  gates.set([GATE])
  assert.equal(gates.stateOf(GATE), 'unknown')
  await clock.advance(answers.length * INTERVAL_MS)
  assert.deepEqual(changes, [
    '2000 8080/ passing: 2 good answers in a row',
    '16000 8080/ failing: status 503',
    '22000 8080/ passing: 2 good answers in a row',
  ])
  assert.equal(gates.stateOf(GATE), 'passing')
})

test('HealthCheckScheduler fails both a check that never succeeds and one that stops succeeding', async () => {
  const { clock, gates } = setUp((gate, before) => (gate.path === '/' && before < 2 ? OK : BAD))
  gates.set([GATE, HEALTHZ])
  await clock.advance(6 * INTERVAL_MS)
  assert.deepEqual([gates.stateOf(GATE), gates.stateOf(HEALTHZ)], ['failing', 'failing'])
})

test('HealthCheckScheduler deduplicates identical checks and probes different paths on one port separately', async () => {
  const { clock, asked, gates } = setUp(() => OK)
  gates.set([GATE, { ...GATE }, HEALTHZ])
  await clock.advance(INTERVAL_MS - 1)
  assert.deepEqual(
    asked.map(({ atMs }) => atMs),
    [0, 20],
  )
})

test('HealthCheckScheduler.set keeps the status of an existing check and resets one that was removed and re-added', async () => {
  const { clock, asked, changes, gates } = setUp(() => OK)
  gates.set([GATE, HEALTHZ])
  await clock.advance(INTERVAL_MS + 500)
  assert.equal(changes.length, 2)
  gates.set([GATE])
  assert.deepEqual([gates.stateOf(GATE), gates.stateOf(HEALTHZ)], ['passing', 'unknown'])
  gates.set([GATE, HEALTHZ])
  assert.deepEqual([gates.stateOf(GATE), gates.stateOf(HEALTHZ)], ['passing', 'unknown'])
  asked.length = 0
  await clock.advance(INTERVAL_MS - 1)
  assert.equal(asked.length, 2)
})

test('HealthCheckScheduler spreads 200 checks over the interval and keeps the phase of each', async () => {
  const { clock, asked, gates } = setUp(() => OK)
  await clock.advance(777)
  gates.set(many(200))
  await clock.advance(10 * INTERVAL_MS - 1)
  const perMoment = new Map<number, number>()
  for (const { atMs } of asked) perMoment.set(atMs, (perMoment.get(atMs) ?? 0) + 1)
  assert.equal(Math.max(...perMoment.values()), 2)
  assert.equal(asked.length, 2000)
  for (const port of [10_000, 10_123]) {
    const times = asked.filter((one) => one.port === port).map(({ atMs }) => atMs)
    assert.ok(times.every((atMs, i) => i === 0 || atMs - (times[i - 1] ?? 0) === INTERVAL_MS))
  }
})

test('HealthCheckScheduler treats a hung probe as failed without delaying other probes', async () => {
  const { clock, asked, changes, gates } = setUp((gate) => (gate.port < 10_020 ? hang() : OK))
  gates.set(many(40))
  await clock.advance(4 * INTERVAL_MS)
  const good = asked.filter(({ port }) => port >= 10_020)
  assert.equal(good.length, 80)
  assert.ok(changes.some((line) => line.includes('10000/ failing: the probe said nothing for 1500 ms')))
  assert.equal(changes.filter((line) => line.includes('failing')).length, 20)
  assert.equal(changes.filter((line) => line.includes('passing')).length, 20)
})

test('HealthCheckScheduler runs at most 50 probes per tenant concurrently and serves waiting checks fairly', async () => {
  const world: ReturnType<typeof setUp> = setUp(() => after(1000, world.clock, BAD))
  world.gates.set(many(300))
  await world.clock.advance(20_000)
  assert.equal(world.mostAtOnce(), MOST_AT_ONCE)
  assert.ok(world.asked.length > 900, `only ${world.asked.length} probes were sent: the probe slots are underused`)
  const counts = new Map<number, number>()
  for (const { port } of world.asked) counts.set(port, (counts.get(port) ?? 0) + 1)
  assert.equal(counts.size, 300)
  assert.ok(Math.max(...counts.values()) - Math.min(...counts.values()) <= 1)
  assert.ok(many(300).every((gate) => world.gates.stateOf(gate) === 'failing'))
})

test('HealthCheckScheduler.close stops all probes and ignores the results of running ones', async () => {
  const world: ReturnType<typeof setUp> = setUp(() => after(100, world.clock, OK))
  world.gates.set(many(120))
  await world.clock.advance(INTERVAL_MS + 50)
  const asked = world.asked.length
  world.gates.close()
  await world.clock.advance(10 * INTERVAL_MS)
  assert.equal(world.asked.length, asked)
  assert.deepEqual(world.changes, [])
  assert.equal(world.clock.waiting, 0)
})

test('HealthCheckScheduler allows the onChange callback to replace the set of checks', async () => {
  const clock = new SimClock()
  const changes: string[] = []
  let asked = 0
  const gates = new Gates({
    probe: () => {
      asked++
      return hang()
    },
    clock,
    onChange: (gate, state) => {
      changes.push(`${gate.path} ${state}`)
      gates.set(gate.path === '/' ? [HEALTHZ] : [])
    },
  })
  gates.set([GATE])
  await clock.advance(20 * INTERVAL_MS)
  assert.deepEqual(changes, ['/ failing', '/healthz failing'])
  assert.equal(asked, 6)
  assert.equal(clock.waiting, 0)
})

test('HealthCheckScheduler frees the phases of removed checks, so that a single check is probed immediately', async () => {
  const { clock, asked, gates } = setUp(() => OK)
  gates.set(many(50))
  gates.set([GATE])
  await clock.advance(0)
  assert.deepEqual(asked, [{ port: GATE.port, atMs: 0 }])
})

const TAKEN: [string, number, number[], number[]][] = [
  ['assigns the current phase to the first event', 0, [], [0]],
  ['assigns the next phase rather than one that has passed', 30, [], [40]],
  ['wraps around at the end of the interval', 1990, [], [0]],
  ['assigns consecutive phases to events added at the same time', 50, [60, 80], [100]],
  ['wraps around if all later phases are in use', 1950, [1960, 1980], [0]],
]
for (const [name, phaseMs, before, expected] of TAKEN) {
  test(`PhaseAllocator ${name}`, () => {
    const spread = new Spread({ intervalMs: 2000, moments: 100 })
    for (const atMs of before) assert.equal(spread.take(atMs), atMs)
    assert.deepEqual([spread.take(phaseMs)], expected)
  })
}

test('PhaseAllocator distributes 200 events evenly and reuses a released phase first', () => {
  const spread = new Spread({ intervalMs: 2000, moments: 100 })
  const counts = new Map<number, number>()
  for (let i = 0; i < 200; i++) {
    const atMs = spread.take(700)
    counts.set(atMs, (counts.get(atMs) ?? 0) + 1)
  }
  assert.deepEqual(new Set(counts.values()), new Set([2]))
  assert.equal(counts.size, 100)
  spread.release(1240)
  assert.equal(spread.take(0), 1240)
})
