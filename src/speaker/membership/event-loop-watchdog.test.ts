// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '../../lib/clock.ts'
import { startEventLoopWatchdog } from './event-loop-watchdog.ts'

const CASES = [
  { name: 'without a CPU limit', cpuLimitMillicores: null, isAlone: false, expectedMs: 2500 },
  { name: 'with a CPU limit of 1', cpuLimitMillicores: 1000, isAlone: false, expectedMs: 2500 },
  { name: 'with a CPU limit of 25m', cpuLimitMillicores: 25, isAlone: false, expectedMs: 20_000 },
  { name: 'without a peer', cpuLimitMillicores: 25, isAlone: true, expectedMs: 0 },
]
for (const { name, cpuLimitMillicores, isAlone, expectedMs } of CASES) {
  test(`startEventLoopWatchdog sets a timeout of ${expectedMs} ms ${name}`, () => {
    const timeoutsMs: number[] = []
    const deps = { clock: systemClock, cpuLimitMillicores }
    startEventLoopWatchdog({ isAlone, onChange() {} }, deps, (timeoutMs) => timeoutsMs.push(timeoutMs)).cancel()
    assert.deepEqual(timeoutsMs, [expectedMs])
  })
}
