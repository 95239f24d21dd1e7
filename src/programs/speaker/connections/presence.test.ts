// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { sleep } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { createLog } from '../../../lib/log.ts'
import { type MannedPost, Presence } from './presence.ts'

const POST = { name: 'a', at: { address: '192.0.2.1', port: 7946 } }
const WITH = { announces: true, finds: true }
const STARTING = { announces: false }

/** `linkDown`: probes time out while this node's own link is down. */
type Answer = 'refused' | 'timeout' | 'unreachable' | 'linkDown'

/** What the ring says of node `a`, or how it answers knocks for the next milliseconds. */
type Step = MannedPost['metadata'] | 'gone' | 'expected' | readonly [answer: Answer, forMs: number]

const CASES: readonly (readonly [string, readonly Step[], boolean | undefined])[] = [
  ['a speaker with the rules asks on', [WITH], true],
  ['a speaker without them does not', [{ announces: true }], false],
  ['nor does the speaker of MetalLB', [null], false],
  ['a node that never had a speaker is not asked', ['gone'], undefined],
  ['the rules outlive a speaker', [WITH, 'gone', ['refused', 60_000]], true],
  ['and count while the next one starts', [WITH, 'gone', ['refused', 5000], STARTING], true],
  ['but not if that one runs without them', [WITH, 'gone', STARTING, { announces: true }], false],
  ['a node without power is left out after 3 s', [WITH, 'gone', ['timeout', 3001]], undefined],
  ['Presence keeps a node through a link flap', [WITH, 'gone', ['timeout', 2400], ['refused', 5000]], true],
  [
    'Presence keeps a node through a flap with ICMP errors',
    [WITH, 'gone', ['unreachable', 2400], ['refused', 5000]],
    true,
  ],
  ['Presence drops a node after 3 s of ICMP errors', [WITH, 'gone', ['unreachable', 3001]], undefined],
  [
    'Presence counts no probe while its own link is down',
    [WITH, 'gone', ['linkDown', 60_000], ['timeout', 2400]],
    true,
  ],
  [
    'Presence counts again when its own link is back',
    [WITH, 'gone', ['linkDown', 60_000], ['timeout', 3001]],
    undefined,
  ],
  ['one lost knock means nothing', [WITH, 'gone', ['timeout', 400], ['refused', 5000]], true],
  ['a node that has booted has no rules', [WITH, 'gone', ['timeout', 3001], 'expected', STARTING], false],
  ['a speaker that is back ends the knocking', [WITH, 'gone', WITH, ['timeout', 5000]], true],
  ['a speaker that died before ours started counts', ['expected', ['refused', 5000]], true],
  ['unless its node is off', ['expected', ['timeout', 3001], 'expected'], undefined],
]
for (const [name, steps, expected] of CASES) {
  test(name, async () => {
    const clock = new SimClock()
    let code = 'refused'
    let told: boolean | undefined
    const connectStream = async (_: unknown, { timeoutMs }: Readonly<{ timeoutMs: number }>) => {
      await sleep(clock, 0)
      const fault = code === 'linkDown' ? 'timeout' : code
      if (fault === 'timeout') await sleep(clock, timeoutMs)
      throw new Fault({ code: fault }, fault)
    }
    const log = createLog('error', () => {})
    const onChange = () => void (told = presence.asksOn('a'))
    const presence: Presence = new Presence({
      network: { connectStream },
      clock,
      log,
      isNode: () => true,
      isDetectionSuspended: () => code === 'linkDown',
      onChange,
    })
    for (const step of steps) {
      if (typeof step === 'string') presence.update([], step === 'expected' ? [POST] : [])
      else if (step === null || 'announces' in step) presence.update([{ ...POST, metadata: step }], [])
      else {
        code = step[0]
        await clock.advance(step[1])
      }
    }
    assert.deepEqual([presence.asksOn('a'), told], [expected, expected])
    presence.close()
  })
}
