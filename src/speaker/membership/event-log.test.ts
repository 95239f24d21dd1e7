// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { MemberView } from '../../gossip/memberlist.ts'
import { createLog } from '../../lib/log.ts'
import { MembershipEventLog } from './event-log.ts'

const buildMember = (state: MemberView['state']): MemberView => {
  return { name: 'b', address: '10.0.0.2', port: 7946, meta: new Uint8Array(0), state, incarnation: 1, sinceMs: 0 }
}

function createFixture() {
  const clock = new SimClock()
  const lines: string[] = []
  const log = createLog('info', (line) => lines.push(line))
  const eventLog = new MembershipEventLog(log, clock)
  eventLog.logJoined([])
  lines.length = 0
  return { clock, lines, eventLog }
}

const CASES: Readonly<{ name: string; states: MemberView['state'][]; expected: string[] }>[] = [
  {
    name: 'logs a member that joins, dies and leaves',
    states: ['alive', 'dead', 'alive', 'left', 'alive'],
    expected: ['alive', 'dead', 'alive', 'gone', 'alive'],
  },
  { name: 'does not log repeated alive messages', states: ['alive', 'alive', 'alive'], expected: ['alive'] },
  { name: 'does not log a refuted suspicion', states: ['alive', 'suspect', 'alive'], expected: ['alive'] },
  { name: 'logs the death of a suspected member', states: ['alive', 'suspect', 'dead'], expected: ['alive', 'dead'] },
]
for (const { name, states, expected } of CASES) {
  test(`when logging state changes of memberlist members, MembershipEventLog ${name}`, () => {
    const { lines, eventLog } = createFixture()
    for (const state of states) eventLog.logMemberUpdate(buildMember(state))
    const logged: unknown[] = lines.map((line) => JSON.parse(line).msg.split(' ').at(-1))
    assert.deepEqual(logged, expected)
  })
}

test('MembershipEventLog logs a locally detected failure once, although gossip reports it too', () => {
  const { lines, eventLog } = createFixture()
  eventLog.logMemberUpdate(buildMember('alive'))
  eventLog.logLost('b', 'connectionRefused')
  eventLog.logMemberUpdate(buildMember('dead'))
  assert.deepEqual(
    lines.map((line) => JSON.parse(line).event),
    ['member', 'speakerLost'],
  )
})

test('MembershipEventLog logs repeated dead messages about the local node at most once a minute', async () => {
  const { clock, lines, eventLog } = createFixture()
  for (let time = 0; time < 50; time++) eventLog.logRefutation('b')
  assert.equal(lines.length, 1)
  await clock.advance(60_000)
  eventLog.logRefutation('b')
  assert.equal(lines.length, 2)
})
