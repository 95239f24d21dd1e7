// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ProbeResult, SimProbedNetwork } from '../../../../test/framework/fake/probed-network.ts'
import { createLog } from '../../../lib/log.ts'
import { SilentNodeTracker, type SilentNodeTrackerOptions } from './silent-nodes.ts'

const PEER = { name: 'a', address: '192.0.2.1', port: 7946 }

/** The peer's state in the memberlist, the API server's state, or the result of the peer's probes for some time. */
type Step = 'live' | 'gone' | 'apiDown' | 'apiUp' | readonly [result: ProbeResult, forMs: number]

function createTracker(
  network: SimProbedNetwork,
  overrides: Partial<SilentNodeTrackerOptions> = {},
): SilentNodeTracker {
  return new SilentNodeTracker({
    nodeProber: network.prober,
    witnesses: { watch: () => () => {} },
    isApiUnavailable: () => false,
    clock: network.clock,
    log: createLog('none'),
    onChange: () => {},
    ...overrides,
  })
}

/** Runs the steps, beginning with a live peer and a reachable API server. Returns the state after each change. */
async function runSteps(steps: readonly Step[]): Promise<readonly string[]> {
  const network = new SimProbedNetwork()
  const changes: string[] = []
  let isApiUnavailable = false
  const tracker = createTracker(network, {
    isApiUnavailable: () => isApiUnavailable,
    onChange: () => changes.push(tracker.names.has(PEER.name) ? 'listed' : 'forgotten'),
  })
  tracker.update([PEER])

  for (const step of steps) {
    if (step === 'live' || step === 'gone') tracker.update(step === 'live' ? [PEER] : [])
    else if (step === 'apiDown' || step === 'apiUp') isApiUnavailable = step === 'apiDown'
    else await network.advance(...step)
  }

  return changes
}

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
  {
    name: 'keeps a dead node for as long as the API server is unreachable',
    steps: ['gone', ['timeout', 30_000], 'apiDown', ['timeout', 600_000]],
    expected: ['listed'],
  },
  {
    name: 'keeps a dead node while the API server flaps',
    steps: ['gone', 'apiDown', ['timeout', 80_000], 'apiUp', ['timeout', 80_000], 'apiDown', ['timeout', 200_000]],
    expected: ['listed'],
  },
  {
    name: 'keeps a node that answers and dies again while the API server is unreachable',
    steps: ['gone', 'apiDown', ['timeout', 20_000], ['refused', 20_000], ['timeout', 200_000]],
    expected: ['listed'],
  },
  {
    name: 'keeps a dead node while its own link is down',
    steps: ['gone', ['timeout', 20_000], 'apiDown', ['linkDown', 200_000], ['timeout', 5000]],
    expected: ['listed'],
  },
  {
    name: 'lists the only control-plane node after a slow shutdown',
    steps: ['gone', 'apiDown', ['refused', 120_000], ['timeout', 200_000]],
    expected: ['listed'],
  },
  {
    name: 'lists nothing for a killed speaker while the API server is unreachable',
    steps: ['gone', 'apiDown', ['refused', 200_000]],
    expected: [],
  },
  {
    name: 'forgets a node whose speaker is back while the API server is unreachable',
    steps: ['gone', 'apiDown', ['timeout', 200_000], 'live'],
    expected: ['listed', 'forgotten'],
  },
]

for (const { name, steps, expected } of CASES) {
  test(`SilentNodeTracker ${name}`, async () => {
    assert.deepEqual(await runSteps(steps), expected)
  })
}

/** The 90 s start anew after `before`. From then on, the probes have the result `result`. */
const RESTART_CASES: readonly Readonly<{ name: string; before: readonly Step[]; result: ProbeResult }>[] = [
  { name: 'the API server returns', before: ['apiDown', ['timeout', 200_000], 'apiUp'], result: 'timeout' },
  {
    name: 'the API server returns for the second time',
    before: ['apiDown', ['timeout', 20_000], 'apiUp', ['timeout', 20_000], 'apiDown', ['timeout', 20_000], 'apiUp'],
    result: 'timeout',
  },
  {
    name: 'the API server returns to a rebooted node',
    before: ['apiDown', ['timeout', 200_000], ['refused', 60_000], 'apiUp'],
    result: 'refused',
  },
  { name: 'its kernel first answers', before: [['timeout', 60_000]], result: 'refused' },
  {
    name: 'its kernel first answers, although the API server stays unreachable',
    before: ['apiDown', ['timeout', 200_000]],
    result: 'refused',
  },
  {
    name: 'its kernel first answers, and not after the local link has failed',
    before: [
      ['timeout', 20_000],
      ['linkDown', 20_000],
      ['timeout', 20_000],
    ],
    result: 'refused',
  },
]

for (const { name, before, result } of RESTART_CASES) {
  test(`SilentNodeTracker forgets a node 90 s after ${name}`, async () => {
    assert.deepEqual(await runSteps(['gone', ...before, [result, 89_000]]), ['listed'])
    assert.deepEqual(await runSteps(['gone', ...before, [result, 92_000]]), ['listed', 'forgotten'])
  })
}

test('SilentNodeTracker does not start the 90 s anew when a node answers after a second outage', async () => {
  const reboot: readonly Step[] = [
    ['timeout', 20_000],
    ['refused', 40_000],
  ]

  assert.deepEqual(await runSteps(['gone', ...reboot, ...reboot]), ['listed', 'forgotten'])
})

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
