// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ProbeResult, SimProbedNetwork } from '../../../../test/framework/fake/probed-network.ts'
import { createLog } from '../../../lib/log.ts'
import { type ForwardTargetWithMetadata, NodeReachability } from './node-reachability.ts'

const TARGET = { name: 'a', at: { address: '192.0.2.1', port: 7946 } }
const FORWARDING = { announces: true, forwardsConnections: true }
const STARTING = { announces: false }

/** A test step: the memberlist state of node `a`, or the result of its probes for the next `forMs` milliseconds. */
type Step = ForwardTargetWithMetadata['metadata'] | 'gone' | 'expected' | readonly [answer: ProbeResult, forMs: number]

type Expected = boolean | 'silent' | undefined

const CASES: readonly Readonly<{ name: string; steps: readonly Step[]; isNew?: true; expected: Expected }>[] = [
  {
    name: 'NodeReachability treats a speaker with forwarding rules as able to forward',
    steps: [FORWARDING],
    expected: true,
  },
  {
    name: 'NodeReachability treats a speaker without forwarding rules as unable to forward',
    steps: [{ announces: true }],
    expected: false,
  },
  { name: 'NodeReachability treats an upstream MetalLB speaker as unable to forward', steps: [null], expected: false },
  { name: 'NodeReachability excludes a node that never had a speaker', steps: ['gone'], expected: undefined },
  {
    name: 'NodeReachability keeps forwarding through a running node after its speaker exits',
    steps: [FORWARDING, 'gone', ['refused', 60_000]],
    expected: true,
  },
  {
    name: 'NodeReachability keeps forwarding through a node while its next speaker starts',
    steps: [FORWARDING, 'gone', ['refused', 5000], STARTING],
    expected: true,
  },
  {
    name: 'NodeReachability treats a node as unable to forward once its next speaker announces without rules',
    steps: [FORWARDING, 'gone', STARTING, { announces: true }],
    expected: false,
  },
  {
    name: 'NodeReachability drops a powered-off node after 5 s of probe timeouts',
    steps: [FORWARDING, 'gone', ['timeout', 5001]],
    expected: undefined,
  },
  {
    name: 'NodeReachability keeps a node whose probe timed out while the local speaker was paused',
    steps: [FORWARDING, 'gone', ['paused', 5500], ['refused', 5000]],
    expected: true,
  },
  {
    name: 'NodeReachability forwards through a node whose speaker restarts together with the local one',
    steps: [STARTING],
    expected: true,
  },
  {
    name: 'NodeReachability keeps a node through a link flap',
    steps: [FORWARDING, 'gone', ['timeout', 4400], ['refused', 5000]],
    expected: true,
  },
  {
    name: 'NodeReachability keeps a node through a link flap with ICMP errors',
    steps: [FORWARDING, 'gone', ['unreachable', 4400], ['refused', 5000]],
    expected: true,
  },
  {
    name: 'NodeReachability drops a node after 5 s of ICMP errors',
    steps: [FORWARDING, 'gone', ['unreachable', 5001]],
    expected: undefined,
  },
  {
    name: 'NodeReachability ignores failed probes while the local link is down',
    steps: [FORWARDING, 'gone', ['linkDown', 60_000], ['timeout', 4400]],
    expected: 'silent',
  },
  {
    name: 'NodeReachability counts failed probes again when the local link is back up',
    steps: [FORWARDING, 'gone', ['linkDown', 60_000], ['timeout', 5001]],
    expected: undefined,
  },
  {
    name: 'NodeReachability tolerates a single lost probe',
    steps: [FORWARDING, 'gone', ['timeout', 400], ['refused', 5000]],
    expected: true,
  },
  {
    name: 'NodeReachability assumes that a rebooted node has no forwarding rules',
    steps: [FORWARDING, 'gone', ['timeout', 5001], 'expected', STARTING],
    expected: false,
  },
  {
    name: 'NodeReachability stops probing a node when its speaker rejoins',
    steps: [FORWARDING, 'gone', FORWARDING, ['timeout', 8000]],
    expected: true,
  },
  {
    name: 'NodeReachability forwards through a node whose speaker exited before the local speaker started',
    steps: ['expected', ['refused', 5000]],
    expected: true,
  },
  {
    name: 'NodeReachability drops an unreachable node whose speaker exited before the local speaker started',
    steps: ['expected', ['timeout', 5001], 'expected'],
    expected: undefined,
  },
  {
    name: 'NodeReachability finds a node silent after two failed probes',
    steps: [FORWARDING, 'gone', ['timeout', 1001]],
    expected: 'silent',
  },
  {
    name: 'NodeReachability finds a node silent within 2 s if it goes off after its speaker has left',
    steps: [FORWARDING, 'gone', ['refused', 1], ['timeout', 2000]],
    expected: 'silent',
  },
  {
    name: 'NodeReachability ends the silence of a node whose speaker rejoins',
    steps: [FORWARDING, 'gone', ['timeout', 2000], FORWARDING],
    expected: true,
  },
  {
    name: 'NodeReachability assumes no rules on a new node whose speaker is expected',
    steps: ['expected', ['refused', 5000]],
    isNew: true,
    expected: false,
  },
  {
    name: 'NodeReachability assumes no rules on a new node whose speaker starts',
    steps: [STARTING],
    isNew: true,
    expected: false,
  },
  {
    name: 'NodeReachability assumes no rules on a silent node whose speaker starts, as after a quick reboot',
    steps: [FORWARDING, 'gone', ['timeout', 2000], STARTING],
    expected: false,
  },
]

/** Plays the steps, and returns the result of `read` at their end and at the last notification. */
async function playSteps<T>(steps: readonly Step[], read: (reachability: NodeReachability) => T, isNew = false) {
  const network = new SimProbedNetwork()
  let notified: T | undefined
  const reachability: NodeReachability = new NodeReachability({
    prober: network.prober,
    log: createLog('error', () => {}),
    clock: network.clock,
    isNewNode: () => isNew,
    isNode: () => true,
    onChange: () => void (notified = read(reachability)),
  })

  for (const step of steps) {
    if (typeof step === 'string') reachability.update([], step === 'expected' ? [TARGET] : [])
    else if (step === null || 'announces' in step) reachability.update([{ ...TARGET, metadata: step }], [])
    else await network.advance(...step)
  }

  const results = [read(reachability), notified]
  reachability.close()
  return results
}

const readState = (reachability: NodeReachability) =>
  reachability.isSilent('a') ? 'silent' : reachability.canForward('a')

for (const { name, steps, isNew, expected } of CASES) {
  test(name, async () => {
    assert.deepEqual(await playSteps(steps, readState, isNew), [expected, expected])
  })
}

const WITHOUT_AGENT = { ...FORWARDING, forwarding: { addresses: [], isStrict: false, isAgentMissing: true } }
const waitMinutes = (minutes: number): Step => ['refused', minutes * 60_000]

const EXPIRY_CASES: readonly Readonly<{ name: string; steps: readonly Step[]; mayLackRules: boolean }>[] = [
  { name: 'a speaker that keeps running', steps: [FORWARDING, waitMinutes(11)], mayLackRules: false },
  { name: 'a slow restart', steps: [FORWARDING, 'gone', waitMinutes(9), STARTING], mayLackRules: false },
  { name: 'a speaker that stays away', steps: [FORWARDING, 'gone', waitMinutes(11)], mayLackRules: true },
  { name: 'an agent that stays away', steps: [FORWARDING, WITHOUT_AGENT, waitMinutes(11)], mayLackRules: true },
  {
    name: 'a speaker in a crash loop',
    steps: [FORWARDING, 'gone', waitMinutes(6), STARTING, 'gone', waitMinutes(6), STARTING],
    mayLackRules: true,
  },
  {
    name: 'a speaker that has returned',
    steps: [FORWARDING, 'gone', waitMinutes(11), FORWARDING],
    mayLackRules: false,
  },
  {
    name: 'a speaker that has returned in time',
    steps: [FORWARDING, 'gone', waitMinutes(6), FORWARDING, waitMinutes(6)],
    mayLackRules: false,
  },
  { name: 'a speaker that restarts with the local one', steps: ['expected', waitMinutes(0.9)], mayLackRules: false },
  { name: 'a speaker that has never been seen', steps: ['expected', waitMinutes(1.1)], mayLackRules: true },
]
for (const { name, steps, mayLackRules } of EXPIRY_CASES) {
  test(`NodeReachability ${mayLackRules ? 'doubts' : 'relies on'} the rules of a node with ${name}`, async () => {
    const results = await playSteps(steps, (reachability) => reachability.mayLackRules('a'))

    assert.deepEqual(results, [mayLackRules, mayLackRules])
  })
}
