// SPDX-License-Identifier: Apache-2.0
/** Tests what a speaker reports about a Service with two ports, in simulated time. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { sleep } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import { MetricRegistry } from '../../../lib/metric-registry.ts'
import { DataPathProber } from './prober.ts'
import { DataPathReporter } from './reporter.ts'
import { registerDataPathMetrics } from './setup.ts'
import type { DataPathAttemptOutcome } from './transport.ts'

const PATH = { address: '192.0.2.1', node: 'a', protocol: 'layer2', nextHop: '192.0.2.1', revision: 0 } as const

/** Probes ports 443 and 80 of shop/web for a minute, beside `otherCount` Services that work. */
async function startSpeaker(replies: Map<number, DataPathAttemptOutcome>, otherCount = 0, hasUnprobedPort = false) {
  const clock = new SimClock()
  const events: string[] = []
  const prober = new DataPathProber({
    listTargets: (service) =>
      (service === 'shop/web' ? [443, 80] : [22]).map((port) => ({
        ...PATH,
        port,
        hasUnprobedPort,
        outcome: 'pending',
      })),
    waitForSlot: () => sleep(clock, 200),
    transport: { hasSeenDirectServerReturn: false, probe: async ({ port }) => replies.get(port) ?? 'ok' },
    clock,
    log: createLog('none'),
  })
  const reporter = new DataPathReporter({
    node: 'b',
    buildReport: () => prober.report(),
    getUid: () => 'u',
    publish() {},
    event: ({ type, reason }) => void events.push(`${type} ${reason}`),
    clock,
  })
  prober.listen((previous, current) => reporter.onChange(previous, current))
  const metrics = new MetricRegistry()
  registerDataPathMetrics(metrics, () => reporter.report)
  prober.onServicePlanned('shop/web')
  for (let at = 0; at < otherCount; at++) prober.onServicePlanned(`shop/other-${at}`)
  prober.start()
  await clock.advance(60_000)
  const listOutcomes = () =>
    reporter.report.results.flatMap(({ port, outcome }) => (port === 22 ? [] : `${port} ${outcome}`)).toSorted()
  return { clock, prober, events, metrics, listOutcomes }
}

for (const reply of ['reset', 'unreachable'] as const) {
  test(`a speaker reports the reply "${reply}" beside a working port as a closed port, not as a failure`, async () => {
    const { clock, prober, events, metrics, listOutcomes } = await startSpeaker(new Map([[443, reply]]))
    assert.deepEqual(listOutcomes(), ['443 closed', '80 ok'])
    assert.deepEqual(events, [])
    assert.doesNotMatch(await metrics.render(), /^metallb_data_path_probe_failed|result="failed"\} [^0]/m)
    const onDemand = prober.probeOnDemand({ service: 'shop/web' })
    await clock.advance(15_000)
    assert.deepEqual((await onDemand).results.map(({ outcome }) => outcome).toSorted(), ['closed', 'ok'])
  })
}

test('a speaker reports a timeout beside a working port as a failure', async () => {
  const { listOutcomes } = await startSpeaker(new Map([[443, 'timeout']]))
  assert.deepEqual(listOutcomes(), ['443 timeout', '80 ok'])
})

test('a speaker reports a failure when the last working port refuses connections, too', async () => {
  const replies = new Map<number, DataPathAttemptOutcome>([[443, 'reset']])
  const { clock, listOutcomes } = await startSpeaker(replies)
  replies.set(80, 'reset')
  await clock.advance(60_000)
  assert.deepEqual(listOutcomes(), ['443 reset', '80 reset'])
})

test('a speaker does not take an old success for a working port', async () => {
  const replies = new Map<number, DataPathAttemptOutcome>()
  const { clock, events } = await startSpeaker(replies, 300)
  replies.set(80, 'reset').set(443, 'reset')
  await clock.advance(900_000)
  assert.deepEqual(events, ['Warning dataPathFailed', 'Warning dataPathFailed'])
})

for (const { reply, outcome, eventCount } of [
  { reply: 'reset', outcome: 'closed', eventCount: 0 },
  { reply: 'timeout', outcome: 'timeout', eventCount: 2 },
] as const) {
  test(`a speaker reports the reply "${reply}" on all TCP ports of a Service that also has UDP as "${outcome}"`, async () => {
    const { events, listOutcomes } = await startSpeaker(new Map([80, 443].map((port) => [port, reply])), 0, true)
    assert.deepEqual(listOutcomes(), [`443 ${outcome}`, `80 ${outcome}`])
    assert.equal(events.length, eventCount)
  })
}

test('a speaker reports a lasting failure with the time of the probe that confirmed it', async () => {
  const { clock, prober } = await startSpeaker(new Map([[443, 'timeout']]))
  const [before] = prober.report().results

  await clock.advance(600_000)

  assert.equal(before?.outcome, 'timeout')
  assert.equal(prober.report().results[0]?.probedAtMs, before.probedAtMs)
})
