// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildClusterState } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { sleep } from '../../lib/clock.ts'
import { FeaturePlanHooks } from './feature-plan-hooks.ts'

for (const { agentStartMs, openMs } of [
  { agentStartMs: 1000, openMs: 1000 },
  { agentStartMs: 60_000, openMs: 2000 },
]) {
  test(`FeaturePlanHooks allows announcements after ${openMs} ms if the agent of an optional table is ${agentStartMs} ms late`, async () => {
    const clock = new SimClock()
    const state = { code: 'absent', reason: 'ENOENT' } as const
    const agent = { state, start() {}, waitUntilWritten: () => sleep(clock, agentStartMs) }
    const feature = { onServicePlanned() {}, onServiceDeleted() {}, getOptionalTable: () => 'forwarding' as const }
    const hooks = new FeaturePlanHooks(agent, clock)
    hooks.add(feature)
    hooks.onAllPlanned(buildClusterState({}))
    await new Promise(setImmediate)
    await clock.advance(openMs - 1)
    assert.equal(hooks.isOpen(), false)
    await clock.advance(1)
    assert.equal(hooks.isOpen(), true)
  })
}
