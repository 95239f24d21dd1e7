// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { sleep } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import { createLog } from '../../lib/log.ts'
import { type ForwardTargetWithMetadata, NodeReachability } from './node-reachability.ts'

const TARGET = { name: 'a', at: { address: '192.0.2.1', port: 7946 } }
const FORWARDING = { announces: true, forwardsConnections: true }
const STARTING = { announces: false }

/** Simulated result of a TCP probe. `linkDown` means that probes time out while the local link is down. */
type ProbeResult = 'refused' | 'timeout' | 'unreachable' | 'linkDown'

/** A test step: the memberlist state of node `a`, or the result of its probes for the next `forMs` milliseconds. */
type Step = ForwardTargetWithMetadata['metadata'] | 'gone' | 'expected' | readonly [answer: ProbeResult, forMs: number]

const CASES: readonly (readonly [string, readonly Step[], boolean | undefined])[] = [
  ['NodeReachability treats a speaker with forwarding rules as able to forward', [FORWARDING], true],
  ['NodeReachability treats a speaker without forwarding rules as unable to forward', [{ announces: true }], false],
  ['NodeReachability treats an upstream MetalLB speaker as unable to forward', [null], false],
  ['NodeReachability excludes a node that never had a speaker', ['gone'], undefined],
  [
    'NodeReachability keeps forwarding through a running node after its speaker exits',
    [FORWARDING, 'gone', ['refused', 60_000]],
    true,
  ],
  [
    'NodeReachability keeps forwarding through a node while its next speaker starts',
    [FORWARDING, 'gone', ['refused', 5000], STARTING],
    true,
  ],
  [
    'NodeReachability treats a node as unable to forward once its next speaker announces without rules',
    [FORWARDING, 'gone', STARTING, { announces: true }],
    false,
  ],
  [
    'NodeReachability drops a powered-off node after 3 s of probe timeouts',
    [FORWARDING, 'gone', ['timeout', 3001]],
    undefined,
  ],
  [
    'NodeReachability keeps a node through a link flap',
    [FORWARDING, 'gone', ['timeout', 2400], ['refused', 5000]],
    true,
  ],
  [
    'NodeReachability keeps a node through a link flap with ICMP errors',
    [FORWARDING, 'gone', ['unreachable', 2400], ['refused', 5000]],
    true,
  ],
  ['NodeReachability drops a node after 3 s of ICMP errors', [FORWARDING, 'gone', ['unreachable', 3001]], undefined],
  [
    'NodeReachability ignores failed probes while the local link is down',
    [FORWARDING, 'gone', ['linkDown', 60_000], ['timeout', 2400]],
    true,
  ],
  [
    'NodeReachability counts failed probes again when the local link is back up',
    [FORWARDING, 'gone', ['linkDown', 60_000], ['timeout', 3001]],
    undefined,
  ],
  ['NodeReachability tolerates a single lost probe', [FORWARDING, 'gone', ['timeout', 400], ['refused', 5000]], true],
  [
    'NodeReachability assumes that a rebooted node has no forwarding rules',
    [FORWARDING, 'gone', ['timeout', 3001], 'expected', STARTING],
    false,
  ],
  [
    'NodeReachability stops probing a node when its speaker rejoins',
    [FORWARDING, 'gone', FORWARDING, ['timeout', 5000]],
    true,
  ],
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
    let notified: boolean | undefined
    const connectStream = async (_: unknown, { timeoutMs }: Readonly<{ timeoutMs: number }>) => {
      await sleep(clock, 0)
      const errorCode = code === 'linkDown' ? 'timeout' : code
      if (errorCode === 'timeout') await sleep(clock, timeoutMs)
      throw new OperationalError({ code: errorCode }, errorCode)
    }
    const log = createLog('error', () => {})
    const onChange = () => void (notified = reachability.canForward('a'))
    const reachability: NodeReachability = new NodeReachability({
      network: { connectStream },
      clock,
      log,
      isNode: () => true,
      isDetectionSuspended: () => code === 'linkDown',
      onChange,
    })
    for (const step of steps) {
      if (typeof step === 'string') reachability.update([], step === 'expected' ? [TARGET] : [])
      else if (step === null || 'announces' in step) reachability.update([{ ...TARGET, metadata: step }], [])
      else {
        code = step[0]
        await clock.advance(step[1])
      }
    }
    assert.deepEqual([reachability.canForward('a'), notified], [expected, expected])
    reachability.close()
  })
}
