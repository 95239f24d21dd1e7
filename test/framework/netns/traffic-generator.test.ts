// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AgentResponse } from './host-agent.ts'
import { assertOnlyResets, type LostRequest, TrafficGenerator } from './traffic-generator.ts'

test('TrafficGenerator counts each failed attempt as lost, although the next one succeeds', async () => {
  const answered: AgentResponse = { ok: true, body: '' }
  const responses: AgentResponse[] = [
    { ok: false, reason: 'reset', interruption: 'reset' },
    answered,
    { ok: false, reason: 'refused' },
  ]
  const traffic = new TrafficGenerator({ fetch: () => Promise.resolve(responses.shift() ?? answered) }, '', 1)
  await traffic.start()
  const { lost, losses } = await traffic.stop()
  assert.equal(lost, 2)
  assert.deepEqual(
    losses.map(({ isReset }) => isReset),
    [true, false],
  )
})

const buildLoss = (sentMs: number, isReset = true): LostRequest => ({ sentMs, endMs: sentMs + 10, isReset, reason: '' })
const CASES = [
  { name: 'accepts simultaneous resets', losses: [buildLoss(0), buildLoss(8)], isAccepted: true },
  { name: 'rejects resets that go on', losses: [buildLoss(0), buildLoss(8), buildLoss(16)], isAccepted: false },
  { name: 'rejects a loss that is no reset', losses: [buildLoss(0, false)], isAccepted: false },
]
for (const { name, losses, isAccepted } of CASES) {
  test(`assertOnlyResets, for one path change, ${name}`, () => {
    if (isAccepted) assertOnlyResets({ losses }, 1, 'here')
    else assert.throws(() => assertOnlyResets({ losses }, 1, 'here'), /lost here/)
  })
}
