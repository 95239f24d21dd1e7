// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { StallMonitor } from './stall-monitor.ts'

const CASES = [
  { name: 'no stall while each ping is on time', stepsMs: [50, 50, 50], replies: 3, expectedMs: 0 },
  { name: 'a stall of the test process', stepsMs: [50, 2350, 50], replies: 3, expectedMs: 2300 },
  { name: 'a stall of the agent that has not ended', stepsMs: [50, 50, 50, 50], replies: 1, expectedMs: 100 },
]
for (const { name, stepsMs, replies, expectedMs } of CASES) {
  test(`StallMonitor reports ${name}`, async ({ mock }) => {
    let nowMs = 0
    let pings = 0
    mock.method(performance, 'now', () => nowMs)
    mock.timers.enable({ apis: ['setInterval'] })
    const pingAgent = () => (pings++ <= replies ? Promise.resolve() : Promise.withResolvers<void>().promise)
    const monitor = await StallMonitor.start({ pingAgent })
    for (const stepMs of stepsMs) {
      nowMs += stepMs
      mock.timers.tick(50)
      await setImmediate()
    }
    monitor.stop()
    assert.match(monitor.describe(), new RegExp(`stalled for up to ${expectedMs} ms, at a load average`))
  })
}
