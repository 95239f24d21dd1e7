// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { createLog } from '../lib/log.ts'
import { Job, type JobOptions } from './job.ts'

type Case = Readonly<{
  name: string
  options: Partial<JobOptions>
  /** Results of the first runs. Later runs return true. */
  results?: readonly (boolean | 'fail')[]
  /** Actions, 100 ms apart. */
  steps: readonly ('start' | 'trigger' | 'abort' | 'drain')[]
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

for (const { name, options, results = [], steps, runsAtMs } of CASES)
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
      else await job[step]()
      await clock.advance(100)
    }
    await clock.advance(5000)
    assert.deepEqual(actual, runsAtMs)
  })
