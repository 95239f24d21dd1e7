// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { MemberView } from '../../../gossip/session.ts'
import { createLog } from '../../../lib/log.ts'
import { RingLog } from './ring-log.ts'

const member = (state: MemberView['state']): MemberView => {
  return { name: 'b', address: '10.0.0.2', port: 7946, meta: new Uint8Array(0), state, incarnation: 1, sinceMs: 0 }
}

function rig() {
  const clock = new SimClock()
  const lines: string[] = []
  const log = createLog('info', (line) => lines.push(line))
  const ringLog = new RingLog(log, clock)
  ringLog.joined([])
  lines.length = 0
  return { clock, lines, ringLog }
}

const HEARD: [string, MemberView['state'][], string[]][] = [
  [
    'logs a member that joins, dies and leaves',
    ['alive', 'dead', 'alive', 'left', 'alive'],
    ['alive', 'dead', 'alive', 'gone', 'alive'],
  ],
  ['does not log repeated alive messages', ['alive', 'alive', 'alive'], ['alive']],
  ['does not log a refuted suspicion', ['alive', 'suspect', 'alive'], ['alive']],
  ['logs the death of a suspected member', ['alive', 'suspect', 'dead'], ['alive', 'dead']],
]
for (const [name, states, expected] of HEARD) {
  test(`MembershipEventLog ${name}`, () => {
    const { lines, ringLog } = rig()
    for (const state of states) ringLog.heard(member(state))
    const said: unknown[] = lines.map((line) => JSON.parse(line).msg.split(' ').at(-1))
    assert.deepEqual(said, expected)
  })
}

test('MembershipEventLog logs a locally detected failure once, although gossip reports it too', () => {
  const { lines, ringLog } = rig()
  ringLog.heard(member('alive'))
  ringLog.lost('b')
  ringLog.heard(member('dead'))
  assert.deepEqual(
    lines.map((line) => JSON.parse(line).event),
    ['member', 'speakerLost'],
  )
})

test('MembershipEventLog logs repeated dead messages about the local node at most once a minute', async () => {
  const { clock, lines, ringLog } = rig()
  for (let time = 0; time < 50; time++) ringLog.accused('b')
  assert.equal(lines.length, 1)
  await clock.advance(60_000)
  ringLog.accused('b')
  assert.equal(lines.length, 2)
})
