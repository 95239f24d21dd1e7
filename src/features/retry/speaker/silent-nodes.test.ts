// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ProbeResult, SimProbedNetwork } from '../../../../test/framework/fake/probed-network.ts'
import { createLog } from '../../../lib/log.ts'
import { SilentNodeTracker } from './silent-nodes.ts'

const PEER = { name: 'a', address: '192.0.2.1', port: 7946 }

/** The peer's state in the memberlist, or the result of its probes for some time. */
type Step = 'live' | 'gone' | readonly [result: ProbeResult, forMs: number]

function createTracker(network: SimProbedNetwork, onChange = () => {}): SilentNodeTracker {
  return new SilentNodeTracker({ nodeProber: network.prober, clock: network.clock, log: createLog('none'), onChange })
}

/** `expected` has the state after each change. Every case begins with a live peer. */
const CASES: readonly Readonly<{ name: string; steps: readonly Step[]; expected: readonly string[] }>[] = [
  { name: 'lists a node 1 s after a power loss', steps: ['gone', ['timeout', 1001]], expected: ['listed'] },
  { name: 'lists a node whose address is unreachable', steps: ['gone', ['unreachable', 1001]], expected: ['listed'] },
  {
    name: 'lists a node that goes off after its speaker has left',
    steps: ['gone', ['refused', 30_001], ['timeout', 2000]],
    expected: ['listed'],
  },
  { name: 'lists nothing for a live peer', steps: [['timeout', 10_000]], expected: [] },
  { name: 'lists nothing for a rollout', steps: ['gone', ['refused', 5000], 'live'], expected: [] },
  { name: 'lists nothing for a killed speaker', steps: ['gone', ['refused', 120_000]], expected: [] },
  { name: 'lists nothing for one lost probe', steps: ['gone', ['timeout', 400], ['refused', 5000]], expected: [] },
  { name: 'lists nothing after its own pause', steps: ['gone', ['paused', 5500], ['refused', 5000]], expected: [] },
  { name: 'lists nothing while its own link is down', steps: ['gone', ['linkDown', 60_000]], expected: [] },
  {
    name: 'forgets a node that answers after a short gap',
    steps: ['gone', ['timeout', 3000], ['refused', 1000]],
    expected: ['listed', 'forgotten'],
  },
  {
    name: 'keeps a node that answers after a reboot, because its Pods are gone',
    steps: ['gone', ['timeout', 20_000], ['refused', 20_000]],
    expected: ['listed'],
  },
  {
    name: 'forgets a node whose speaker is back',
    steps: ['gone', ['timeout', 20_000], 'live', ['timeout', 5000]],
    expected: ['listed', 'forgotten'],
  },
  { name: 'keeps a node for 89 s', steps: ['gone', ['timeout', 89_000]], expected: ['listed'] },
  {
    name: 'forgets a node after 90 s, and does not list it again',
    steps: ['gone', ['timeout', 90_001], 'gone', ['timeout', 10_000]],
    expected: ['listed', 'forgotten'],
  },
  {
    name: 'gives a second outage its own 90 s',
    steps: ['gone', ['timeout', 60_000], 'live', 'gone', ['timeout', 60_000]],
    expected: ['listed', 'forgotten', 'listed'],
  },
]

for (const { name, steps, expected } of CASES) {
  test(`SilentNodeTracker ${name}`, async () => {
    const network = new SimProbedNetwork()
    const changes: string[] = []
    const tracker = createTracker(network, () => changes.push(tracker.names.has(PEER.name) ? 'listed' : 'forgotten'))
    tracker.update([PEER])

    for (const step of steps) {
      if (typeof step === 'string') tracker.update(step === 'live' ? [PEER] : [])
      else await network.advance(...step)
    }

    assert.deepEqual(changes, expected)
  })
}

test('SilentNodeTracker stops probing a running node after 90 s', async () => {
  const network = new SimProbedNetwork()
  const tracker = createTracker(network)
  tracker.update([PEER])
  tracker.update([])

  await network.advance('refused', 90_001)
  const { probeCount } = network
  await network.advance('refused', 10_000)

  assert.equal(network.probeCount, probeCount)
})
