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

/** Simulated result of a TCP probe. `linkDown` means that probes time out while the local link is down. */
type Answer = 'refused' | 'timeout' | 'unreachable' | 'linkDown'

/** A test step: the memberlist state of node `a`, or the result of its probes for the next `forMs` milliseconds. */
type Step = MannedPost['metadata'] | 'gone' | 'expected' | readonly [answer: Answer, forMs: number]

const CASES: readonly (readonly [string, readonly Step[], boolean | undefined])[] = [
  ['NodeReachability treats a speaker with forwarding rules as able to forward', [WITH], true],
  ['NodeReachability treats a speaker without forwarding rules as unable to forward', [{ announces: true }], false],
  ['NodeReachability treats an upstream MetalLB speaker as unable to forward', [null], false],
  ['NodeReachability excludes a node that never had a speaker', ['gone'], undefined],
  [
    'NodeReachability keeps forwarding through a running node after its speaker exits',
    [WITH, 'gone', ['refused', 60_000]],
    true,
  ],
  [
    'NodeReachability keeps forwarding through a node while its next speaker starts',
    [WITH, 'gone', ['refused', 5000], STARTING],
    true,
  ],
  [
    'NodeReachability treats a node as unable to forward once its next speaker announces without rules',
    [WITH, 'gone', STARTING, { announces: true }],
    false,
  ],
  [
    'NodeReachability drops a powered-off node after 3 s of probe timeouts',
    [WITH, 'gone', ['timeout', 3001]],
    undefined,
  ],
  ['NodeReachability keeps a node through a link flap', [WITH, 'gone', ['timeout', 2400], ['refused', 5000]], true],
  [
    'NodeReachability keeps a node through a link flap with ICMP errors',
    [WITH, 'gone', ['unreachable', 2400], ['refused', 5000]],
    true,
  ],
  ['NodeReachability drops a node after 3 s of ICMP errors', [WITH, 'gone', ['unreachable', 3001]], undefined],
  [
    'NodeReachability ignores failed probes while the local link is down',
    [WITH, 'gone', ['linkDown', 60_000], ['timeout', 2400]],
    true,
  ],
  [
    'NodeReachability counts failed probes again when the local link is back up',
    [WITH, 'gone', ['linkDown', 60_000], ['timeout', 3001]],
    undefined,
  ],
  ['NodeReachability tolerates a single lost probe', [WITH, 'gone', ['timeout', 400], ['refused', 5000]], true],
  [
    'NodeReachability assumes that a rebooted node has no forwarding rules',
    [WITH, 'gone', ['timeout', 3001], 'expected', STARTING],
    false,
  ],
  ['NodeReachability stops probing a node when its speaker rejoins', [WITH, 'gone', WITH, ['timeout', 5000]], true],
  [
    'NodeReachability forwards through a node whose speaker exited before the local speaker started',
    ['expected', ['refused', 5000]],
    true,
  ],
  [
    'NodeReachability drops an unreachable node whose speaker exited before the local speaker started',
    ['expected', ['timeout', 3001], 'expected'],
    undefined,
  ],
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
