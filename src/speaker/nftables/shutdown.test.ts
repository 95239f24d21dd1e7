// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { NftablesAgentState } from '../../nftables-agent/agent-client.ts'
import { stopFeatures } from './shutdown.ts'

async function runShutdown(answers: readonly (boolean | null)[], state: NftablesAgentState = { code: 'writing' }) {
  const steps: string[] = []
  const lines: string[] = []
  const remaining = [...answers]
  const record = (step: string) => () => void steps.push(step)
  const recordAsync = (step: string) => () => Promise.resolve(record(step)())
  await stopFeatures([{ prepareRemoval: record('prepare'), close: record('stop') }], recordAsync('withdraw'), {
    agent: { state, remove: recordAsync('remove'), close: record('disconnect') },
    isLastAgent: () => Promise.resolve(remaining.shift() ?? null),
    clock: systemClock,
    log: createLog('info', (line) => void lines.push(line)),
  })
  return { steps: steps.join(' '), log: lines.join('') }
}

const CASES = [
  { name: 'keeps the rules for the next Pod', answers: [false, true], steps: 'withdraw stop disconnect' },
  { name: 'removes the rules of the last Pod', answers: [true], steps: 'prepare withdraw stop remove disconnect' },
  {
    name: 'removes the rules if only the second lookup is answered',
    answers: [null, true],
    steps: 'withdraw stop remove disconnect',
  },
  { name: 'keeps the rules without an API server', answers: [null, null], steps: 'withdraw stop disconnect' },
]
for (const { name, answers, steps } of CASES) {
  test(`stopFeatures ${name}`, async () => {
    const result = await runShutdown(answers)
    assert.equal(result.steps, steps)
    assert.equal(result.log.includes('removed the nftables rules'), steps.includes('remove'))
  })
}

test('stopFeatures warns if the nftables agent fails to remove the rules', async () => {
  const { log } = await runShutdown([true], { code: 'failing', reason: 'EPERM' })
  assert.match(log, /did not remove its rules.*--remove.*EPERM/)
  assert.doesNotMatch(log, /removed the nftables rules/)
})
