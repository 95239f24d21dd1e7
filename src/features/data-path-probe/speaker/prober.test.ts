// SPDX-License-Identifier: Apache-2.0
/** Tests the prober with its schedule and target table in simulated time, as one of three speakers. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { isDataPathFailure } from '../../../findings/data-path-result.ts'
import { sleep } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import { ClusterRateLimiter } from '../../../speaker/status/cluster-rate-limiter.ts'
import { MAX_DATA_PATH_REPORT_AGE_MS } from '../report.ts'
import { BURST_PAUSE_MS } from './on-demand-request.ts'
import { DataPathProber } from './prober.ts'
import type { DataPathTargetSpec } from './target-table.ts'
import type { DataPathAttemptOutcome } from './transport.ts'

const SPEC: DataPathTargetSpec = {
  address: '10.0.0.1',
  node: 'a',
  protocol: 'bgp',
  nextHop: '192.168.1.1',
  port: 80,
  revision: 0,
  outcome: 'pending',
}

/** Starts a prober for `count` Services. The address of each target is the key of its Service, to identify its probes. */
async function startProber(count: number, hasSeenDirectServerReturn = false) {
  const clock = new SimClock()
  const specs = new Map<string, DataPathTargetSpec>()
  const probes: string[] = []
  const reported = new Set<string>()
  const messages: string[] = []
  const network = { respond: (_service: string, _node: string): DataPathAttemptOutcome => 'ok' }
  const speakers = new Set(['a', 'b', 'c'])
  const limiter = new ClusterRateLimiter(clock, { node: 'b', liveSpeakers: () => speakers, perSecond: () => 5 })
  const prober = new DataPathProber({
    listTargets: (service) => [specs.get(service) ?? []].flat(),
    waitForSlot: () => limiter.waitForSlot(),
    transport: {
      hasSeenDirectServerReturn,
      async probe({ address, node }) {
        probes.push(address)
        const outcome = network.respond(address, node)
        await sleep(clock, outcome === 'timeout' ? 1000 : 100)
        return outcome
      },
    },
    clock,
    log: createLog('info', (line) => messages.push(JSON.parse(line).msg)),
  })
  prober.listen((_, current) => {
    if (current && isDataPathFailure(current.outcome)) reported.add(current.service)
  })
  const set = (service: string, fields: Partial<DataPathTargetSpec> = {}) => {
    specs.set(service, { ...SPEC, address: service, ...fields })
    prober.onServicePlanned(service)
  }
  for (let index = 0; index < count; index++) set(`default/s${index}`)
  prober.start()
  await clock.advance(30_000)
  probes.length = 0
  const listFailed = () =>
    [...prober.results()].filter(({ outcome }) => isDataPathFailure(outcome)).map(({ service }) => service)
  return { clock, prober, specs, probes, reported, network, set, listFailed, messages }
}

const NODE_FAULT_CASES = [
  { count: 1, detectMs: 15_000 },
  { count: 36, detectMs: 15_000 },
  { count: 1000, detectMs: 20_000 },
]
for (const { count, detectMs } of NODE_FAULT_CASES) {
  test(`DataPathProber reports a fault of a node with ${count} Services within ${detectMs} ms, and clears it in 6 s`, async () => {
    const { clock, network, listFailed } = await startProber(count)
    network.respond = () => 'timeout'
    await clock.advance(detectMs)
    assert.notDeepEqual(listFailed(), [])
    await clock.advance(100_000)
    network.respond = () => 'ok'
    await clock.advance(6000)
    assert.deepEqual(listFailed(), [])
  })
}

test('DataPathProber logs the start and the end of a failure', async () => {
  const { clock, network, messages } = await startProber(1)

  network.respond = () => 'timeout'
  await clock.advance(60_000)
  network.respond = () => 'ok'
  await clock.advance(60_000)

  assert.deepEqual(messages, [
    'the data path probe of default/s0 port 80 through a failed: timeout',
    'the data path probe of default/s0 port 80 through a no longer fails',
  ])
})

test('DataPathProber finds a fault of a node with one Service among a thousand of another node', async () => {
  const { clock, network, set, listFailed } = await startProber(1000)
  set('default/lone', { node: 'c' })
  await clock.advance(10_000)
  network.respond = (_, node) => (node === 'c' ? 'timeout' : 'ok')
  await clock.advance(20_000)
  assert.deepEqual(listFailed(), ['default/lone'])
})

test('DataPathProber reports a fault of one Service among 24 within 25 s', async () => {
  const { clock, network, listFailed } = await startProber(24)
  network.respond = (service) => (service === 'default/s7' ? 'reset' : 'ok')
  await clock.advance(25_000)
  assert.deepEqual(listFailed(), ['default/s7'])
})

test('DataPathProber keeps the failure of one Service when its node recovers from another fault', async () => {
  const { clock, prober, network, listFailed } = await startProber(5)
  network.respond = (service) => (service === 'default/s2' ? 'reset' : 'ok')
  const { respond } = network
  await clock.advance(40_000)
  network.respond = () => 'timeout'
  await clock.advance(40_000)
  assert.equal(listFailed().length, 5)
  prober.listen((_, current) => assert.ok(current?.service !== 'default/s2' || isDataPathFailure(current.outcome)))
  network.respond = respond
  await clock.advance(10_000)
  assert.deepEqual(listFailed(), ['default/s2'])
})

test('DataPathProber does not report an outage of 4 s', async () => {
  const { clock, network, reported, probes } = await startProber(12)
  network.respond = () => 'reset'
  await clock.advance(4000)
  assert.ok(probes.length > 0)
  network.respond = () => 'ok'
  await clock.advance(30_000)
  assert.deepEqual([...reported], [])
})

test('DataPathProber does not report a new Service for which kube-proxy needs 10 s', async () => {
  const { clock, prober, network, reported, set } = await startProber(0)
  network.respond = () => 'unreachable'
  set('default/new')
  await clock.advance(10_000)
  network.respond = () => 'ok'
  await clock.advance(5000)
  assert.deepEqual([...reported], [])
  assert.equal(prober.report().results[0]?.outcome, 'ok')
})

const CHANGE_CASES: readonly Readonly<{ name: string; fields: Partial<DataPathTargetSpec> }>[] = [
  { name: 'announcing node', fields: { node: 'c' } },
  { name: 'port', fields: { port: 443 } },
  { name: 'endpoints', fields: { revision: 1 } },
  { name: 'opt-out', fields: { port: 0, outcome: 'turnedOff' } },
]
for (const { name, fields } of CHANGE_CASES) {
  test(`DataPathProber drops a failure after a change of the ${name}`, async () => {
    const { clock, network, set, listFailed } = await startProber(1)
    network.respond = () => 'timeout'
    await clock.advance(20_000)
    set('default/s0')
    await clock.advance(3000)
    assert.deepEqual(listFailed(), ['default/s0'])
    set('default/s0', fields)
    await clock.advance(3000)
    assert.deepEqual(listFailed(), [])
  })
}

test('DataPathProber does not report a node that stops announcing without a new plan on this node', async () => {
  const { clock, network, specs, reported } = await startProber(1)
  network.respond = () => 'timeout'
  specs.clear()
  await clock.advance(30_000)
  assert.deepEqual([...reported], [])
})

test('DataPathProber reports a probe that it cannot send as not checked, and resumes later', async () => {
  const { clock, prober, network, reported } = await startProber(1)
  network.respond = () => 'noPeerOnLink'
  await clock.advance(30_000)
  assert.deepEqual([prober.report().results[0]?.outcome, reported.size], ['noPeerOnLink', 0])
  network.respond = () => 'ok'
  await clock.advance(5000)
  assert.equal(prober.report().results[0]?.outcome, 'ok')
})

test('DataPathProber probes a changed Service before 500 unchanged ones', async () => {
  const { clock, probes, set } = await startProber(500)
  set('shop/web')
  await clock.advance(5000)
  assert.ok(probes.includes('shop/web'))
})

test('DataPathProber sends a probe every 2 s for many healthy Services, and none for a skipped one', async () => {
  const { clock, probes, set } = await startProber(500)
  set('default/udp', { port: 0, outcome: 'noTcpPort' })
  await clock.advance(60_000)
  assert.ok(probes.length >= 24 && probes.length <= 30, `${probes.length} probes`)
  assert.ok(!probes.includes('default/udp'))
})

test('DataPathProber probes a Service on demand, and confirms a failure before it responds', async () => {
  const { clock, prober, network, probes } = await startProber(500)
  network.respond = (service) => (service === 'default/s0' ? 'timeout' : 'ok')
  const response = prober.probeOnDemand({ service: 'default/s0' })
  await clock.advance(12_000)
  const { results, omitted } = await response
  assert.deepEqual([results.map(({ outcome }) => outcome), omitted], [['timeout'], 0])
  assert.ok(probes.filter((service) => service === 'default/s0').length >= 3)
})

test('DataPathProber probes several named Services on demand', async () => {
  const { clock, prober } = await startProber(3)
  const response = prober.probeOnDemand({ service: 'default/s0,default/s2' })
  await clock.advance(13_000)
  assert.deepEqual((await response).results.map(({ service }) => service).toSorted(), ['default/s0', 'default/s2'])
})

test('DataPathProber limits an on-demand probe of all Services, and counts the omitted ones', async () => {
  const { clock, prober } = await startProber(40)
  const startMs = clock.wallMs()
  const response = prober.probeOnDemand({ service: null })
  await clock.advance(12_000)
  const { results, omitted } = await response
  assert.deepEqual([results.length, omitted], [16, 24])
  assert.ok(results.every(({ probedAtMs }) => probedAtMs >= startMs))
})

test('DataPathProber confirms a new fault of a node on demand, and returns unconfirmed failures as pending', async () => {
  const { clock, prober, network } = await startProber(40)
  network.respond = () => 'timeout'
  const response = prober.probeOnDemand({ service: null })
  await clock.advance(13_000)
  const outcomes = new Set((await response).results.map(({ outcome }) => outcome))
  assert.deepEqual(outcomes, new Set(['timeout', 'pending']))
})

for (const { outcome, isOutOfDate } of [
  { outcome: 'pending', isOutOfDate: true },
  { outcome: 'noPeerOnLink', isOutOfDate: false },
] as const) {
  test(`DataPathProber's report is ${isOutOfDate ? 'out of date' : 'current'} if all probes end as ${outcome}`, async () => {
    const { clock, prober, network } = await startProber(1)
    network.respond = () => outcome
    await clock.advance(MAX_DATA_PATH_REPORT_AGE_MS + 10_000)
    assert.equal(clock.wallMs() - prober.report().updatedAtMs > MAX_DATA_PATH_REPORT_AGE_MS, isOutOfDate)
  })
}

test('DataPathProber sends nothing after stop', async () => {
  const { clock, prober, probes } = await startProber(40)
  prober.stop()
  await clock.advance(30_000)
  assert.deepEqual([probes, clock.pendingTimerCount], [[], 0])
})

/** Returns a network on which the probes of each Service follow a repeating pattern, with `x` for a timeout. */
function createPattern(pattern: string): (service: string) => DataPathAttemptOutcome {
  const counts = new Map<string, number>()
  return (service) => {
    const count = counts.get(service) ?? 0
    counts.set(service, count + 1)
    return pattern[count % pattern.length] === 'x' ? 'timeout' : 'ok'
  }
}

for (const pattern of ['x.', 'x..', 'xx.x..xxx.', 'x.......']) {
  test(`DataPathProber reports the pattern ${pattern} as intermittent until it ends`, async () => {
    const { clock, prober, network, listFailed } = await startProber(1)
    network.respond = createPattern(pattern)
    await clock.advance(40_000)
    const changes: unknown[] = []
    prober.listen((_, current) => void changes.push(current?.outcome))
    await clock.advance(300_000)
    assert.deepEqual([prober.report().results[0]?.outcome, changes], ['intermittent', []])
    network.respond = () => 'ok'
    await clock.advance(25_000)
    assert.deepEqual(listFailed(), [])
  })
}

for (const { name, pattern, isDirect } of [
  { name: 'the loss of one probe in 20', pattern: 'x'.padEnd(20, '.'), isDirect: false },
  { name: 'three short outages', pattern: 'x.xx..x'.padEnd(1000, '.'), isDirect: false },
  { name: 'the replies that direct server return hides', pattern: 'x..', isDirect: true },
]) {
  test(`DataPathProber does not report ${name}`, async () => {
    const { clock, network, reported } = await startProber(1, isDirect)
    network.respond = createPattern(pattern)
    await clock.advance(600_000)
    assert.deepEqual([...reported], [])
  })
}

test('DataPathProber reports a complete failure that follows an intermittent one', async () => {
  const { clock, prober, network } = await startProber(1)
  network.respond = createPattern('x.')
  await clock.advance(40_000)
  network.respond = () => 'reset'
  await clock.advance(60_000)
  assert.equal(prober.report().results[0]?.outcome, 'reset')
})

test('DataPathProber reports intermittent failures of 40 Services within 15 min, and clears them after a repair', async () => {
  const { clock, network, listFailed } = await startProber(40)
  network.respond = createPattern('x..')
  await clock.advance(900_000)
  assert.notDeepEqual(listFailed(), [])
  network.respond = () => 'ok'
  await clock.advance(150_000)
  assert.deepEqual(listFailed(), [])
})

for (const { pattern, expected } of [
  { pattern: '.', expected: 'ok' },
  { pattern: '.x', expected: 'pending' },
]) {
  test(`DataPathProber returns ${expected} for an on-demand probe of a Service with the pattern ${pattern}`, async () => {
    const { clock, prober, network } = await startProber(40)
    network.respond = createPattern(pattern)
    const response = prober.probeOnDemand({ service: 'default/s0' })
    await clock.advance(13_000)
    assert.equal((await response).results[0]?.outcome, expected)
  })
}

for (const service of [null, 'default/s0']) {
  for (const { pattern, expected } of [
    { pattern: '.', expected: 'ok' },
    { pattern: '.......x', expected: 'intermittent' },
  ]) {
    test(`DataPathProber returns ${expected} on demand for ${service ?? 'all Services'} if an intermittent failure turns into the pattern ${pattern}`, async () => {
      const { clock, prober, network, listFailed } = await startProber(4)
      network.respond = createPattern('x..')
      await clock.advance(120_000)
      assert.equal(listFailed().length, 4)
      network.respond = createPattern(pattern)
      const response = prober.probeOnDemand({ service })
      await clock.advance(13_000)
      assert.deepEqual(new Set((await response).results.map(({ outcome }) => outcome)), new Set([expected]))
    })
  }
}

test('DataPathProber returns ok on demand after a fault that has ended before it was confirmed as intermittent', async () => {
  const { clock, prober, network, probes } = await startProber(4)
  network.respond = createPattern('x.x.x'.padEnd(1000, '.'))
  while (probes.length < 4 * 7) await clock.advance(100)
  const response = prober.probeOnDemand({ service: null })
  await clock.advance(13_000)
  assert.deepEqual(new Set((await response).results.map(({ outcome }) => outcome)), new Set(['ok']))
})

/** Starts a prober for one Service that it reports as intermittent. The last probe has passed, and so will all others. */
async function startProberAfterRepair() {
  const started = await startProber(1)
  const { clock, network, listFailed } = started
  network.respond = createPattern('x.')
  await clock.advance(40_000)

  const startTimesMs: number[] = []
  network.respond = () => {
    startTimesMs.push(clock.monotonicMs())
    return 'ok'
  }
  while (startTimesMs.length === 0) await clock.advance(10)
  await clock.advance(150)
  assert.deepEqual(listFailed(), ['default/s0'])

  startTimesMs.length = 0
  return { ...started, startTimesMs }
}

test('DataPathProber pauses between the probes of a burst, even for several requests at once', async () => {
  const { clock, prober, startTimesMs } = await startProberAfterRepair()
  const responses = Promise.all([1, 2, 3].map(() => prober.probeOnDemand({ service: 'default/s0' })))
  await clock.advance(4000)

  // A reply takes 100 ms.
  const gapsMs = startTimesMs.slice(1).map((atMs, index) => atMs - (startTimesMs[index] ?? 0))
  assert.deepEqual(new Set(gapsMs), new Set([100 + BURST_PAUSE_MS]))

  await clock.advance(1000)
  assert.deepEqual(
    (await responses).map(({ results }) => results[0]?.outcome),
    ['ok', 'ok', 'ok'],
  )
})

test('DataPathProber returns to the rate limit when a request times out during a burst', async () => {
  const { clock, prober, probes } = await startProberAfterRepair()
  const response = prober.probeOnDemand({ service: 'default/s0' }, 1000)
  await clock.advance(1000 + BURST_PAUSE_MS)
  assert.equal((await response).results[0]?.outcome, 'intermittent')

  // This speaker gets a slot every 600 ms.
  probes.length = 0
  await clock.advance(3000)
  assert.ok(probes.length >= 4 && probes.length <= 5, `${probes.length} probes`)
})

test('DataPathProber ends a burst and its request when the Service opts out', async () => {
  const { clock, prober, probes, set } = await startProberAfterRepair()
  const response = prober.probeOnDemand({ service: 'default/s0' })
  await clock.advance(1000)

  set('default/s0', { port: 0, outcome: 'turnedOff' })
  probes.length = 0
  await clock.advance(500)
  assert.deepEqual([probes, await response], [[], { results: [], omitted: 1 }])
})

test('DataPathProber keeps the delay between retries despite frequent requests', async () => {
  const { clock, prober, network, reported } = await startProber(1)
  network.respond = () => 'reset'
  for (let count = 0; count < 40; count++) {
    void prober.probeOnDemand({ service: 'default/s0' })
    await clock.advance(100)
  }

  network.respond = () => 'ok'
  await clock.advance(30_000)
  assert.deepEqual([...reported], [])
})

test('DataPathProber waits on demand for the retry of a target that fails after it has passed', async () => {
  const { clock, prober, network, set } = await startProber(1)
  network.respond = (service) => (service === 'default/new' ? 'timeout' : 'ok')
  set('default/new')
  await clock.advance(2000)

  // It takes 13 s to confirm the failure of the new Service. The other Service starts to fail shortly before that.
  const response = prober.probeOnDemand({ service: null }, 60_000)
  await clock.advance(7000)
  network.respond = () => 'timeout'
  await clock.advance(60_000)
  assert.deepEqual((await response).results.map(({ outcome }) => outcome).toSorted(), ['timeout', 'timeout'])
})

test('DataPathProber responds to a waiting request when it stops, and leaves no timer', async () => {
  const { clock, prober } = await startProberAfterRepair()
  const response = prober.probeOnDemand({ service: 'default/s0' })
  prober.stop()
  assert.deepEqual(await response, { results: [], omitted: 1 })

  await clock.advance(1000)
  assert.equal(clock.pendingTimerCount, 0)
})

test('DataPathProber does not probe a port again while its probe is running, even if another port fails', async () => {
  const clock = new SimClock()
  let runningProbes = 0
  let mostRunningProbes = 0

  async function probe({ port }: Readonly<{ port: number }>): Promise<DataPathAttemptOutcome> {
    if (port === 81) {
      await sleep(clock, 500)
      return 'reset'
    }

    runningProbes++
    mostRunningProbes = Math.max(mostRunningProbes, runningProbes)
    await sleep(clock, 1000)
    runningProbes--
    return 'timeout'
  }

  const prober = new DataPathProber({
    listTargets: () => [SPEC, { ...SPEC, port: 81 }],
    waitForSlot: () => sleep(clock, 100),
    transport: { hasSeenDirectServerReturn: false, probe },
    clock,
    log: createLog('none'),
  })
  prober.start()

  // A request starts the probes of both ports in quick succession.
  const request = prober.probeOnDemand({ service: 'default/web' })
  await clock.advance(60_000)
  await request

  assert.equal(mostRunningProbes, 1)
  assert.equal([...prober.results()].find(({ port }) => port === 80)?.outcome, 'timeout')
})
