// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import type { Clock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { createLog } from '../lib/log.ts'
import { Job, type JobOptions } from './job.ts'

type Case = Readonly<{
  name: string
  options: Pick<JobOptions, 'minIntervalMs' | 'periodMs'> & { retryMs?: number }
  /** Results of the first runs. Later runs return true. */
  results?: readonly (boolean | 'fail')[]
  /** Actions, 100 ms apart. A number is the delay of `triggerAfter`. */
  steps: readonly (number | 'start' | 'trigger' | 'abort' | 'drain')[]
  runsAtMs: readonly number[]
}>

const PACED = { minIntervalMs: 1000 }
const CASES: readonly Case[] = [
  {
    name: 'coalesces triggers during the minimum interval',
    options: PACED,
    steps: ['trigger', 'trigger', 'trigger'],
    runsAtMs: [0, 1000],
  },
  {
    name: 'does not pause after a run without work',
    options: PACED,
    results: [false],
    steps: ['trigger', 'trigger'],
    runsAtMs: [0, 100],
  },
  { name: 'does not postpone a delayed trigger', options: {}, steps: [500, 500], runsAtMs: [500] },
  { name: 'brings a delayed trigger forward', options: {}, steps: [500, 50], runsAtMs: [150] },
  { name: 'drops a delayed trigger at an earlier run', options: {}, steps: [500, 'trigger'], runsAtMs: [100] },
  { name: 'drops a delayed trigger at its signal', options: {}, steps: [500, 'abort', 0], runsAtMs: [] },
  { name: 'ignores an infinite delay', options: {}, steps: [Number.POSITIVE_INFINITY], runsAtMs: [] },
  { name: 'runs periodically', options: { periodMs: 2000 }, steps: ['start'], runsAtMs: [2000, 4000] },
  {
    name: 'restarts the period at a trigger',
    options: { periodMs: 3000 },
    steps: ['trigger', 'trigger'],
    runsAtMs: [0, 100, 3100],
  },
  {
    name: 'retries after the fixed delay',
    options: { retryMs: 700 },
    results: ['fail', 'fail'],
    steps: ['trigger', 'trigger'],
    runsAtMs: [0, 700, 1400],
  },
  {
    name: 'drops a pending run at its signal',
    options: { ...PACED, periodMs: 500 },
    steps: ['trigger', 'trigger', 'abort', 'trigger'],
    runsAtMs: [0],
  },
  {
    name: 'starts a pending run at once when drained',
    options: PACED,
    steps: ['trigger', 'trigger', 'drain', 'trigger'],
    runsAtMs: [0, 200],
  },
]

for (const { name, options, results = [], steps, runsAtMs } of CASES) {
  test(`Job ${name}`, async () => {
    const clock = new SimClock()
    const startMs = clock.monotonicMs()
    const stop = new AbortController()
    const actual: number[] = []
    const run = () => {
      const result = results[actual.length] ?? true
      actual.push(clock.monotonicMs() - startMs)
      return result === 'fail'
        ? Promise.reject(new OperationalError({ code: 'busy' }, 'busy'))
        : Promise.resolve(result)
    }
    const job = new Job({
      name,
      run,
      failureMessage: 'failed',
      signal: stop.signal,
      clock,
      log: createLog('none'),
      ...options,
    })

    for (const step of steps) {
      if (step === 'abort') stop.abort()
      else if (typeof step === 'number') job.triggerAfter(step)
      else await job[step]()
      await clock.advance(100)
    }
    await clock.advance(5000)

    assert.deepEqual(actual, runsAtMs)
  })
}

test('Job can pause after each run for as long as the run took', async () => {
  const idle = new SimClock()
  let busyMs = 0
  const clock: Clock = {
    monotonicMs: () => idle.monotonicMs() + busyMs,
    wallMs: () => idle.wallMs(),
    after: (delayMs, fire) => idle.after(delayMs, fire),
  }
  const run = () => {
    busyMs += 200
    if (busyMs < 10_000) job.triggerAfter(0)
  }
  const job: Job = new Job({ name: 'busy', run, minIntervalMs: (runMs) => runMs, clock })
  job.triggerAfter(0)
  job.triggerAfter(0)
  await idle.advance(900)
  assert.equal(busyMs, 5 * 200)
})
