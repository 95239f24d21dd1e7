// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONTROLLER_FLAGS } from './daemon-flags.ts'
import { readLeaderElectionTiming } from './leader-election-flags.ts'
import { parseFlags } from './parse.ts'

const readTiming = (...argv: readonly string[]) =>
  readLeaderElectionTiming(parseFlags(CONTROLLER_FLAGS, argv, {}).values)

test('readLeaderElectionTiming has the defaults of Kubernetes', () => {
  assert.deepEqual(readTiming(), { leaseDurationMs: 15_000, renewDeadlineMs: 10_000, retryPeriodMs: 2000 })
})

const INVALID_CASES = [
  { flag: '--leader-elect-lease-duration=10s', message: /duration \(10s\) must be greater than \S+deadline \(10s\)/ },
  { flag: '--leader-elect-lease-duration=61s', message: /invalid value "61s"/ },
  { flag: '--leader-elect-renew-deadline=0', message: /deadline \(0s\) must be greater than 1.2 times/ },
  { flag: '--leader-elect-retry-period=9s', message: /must be greater than 1.2 times \S+period \(9s\)/ },
  { flag: '--leader-elect-retry-period=0', message: /period must be greater than 0/ },
]
for (const { flag, message } of INVALID_CASES) {
  test(`readLeaderElectionTiming rejects ${flag}`, () => {
    assert.throws(() => readTiming(flag), { kind: { code: 'badFlag' }, message })
  })
}
