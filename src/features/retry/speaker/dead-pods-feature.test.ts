// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterState,
  buildReadyEndpoint,
  buildService,
} from '../../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { type ProbeResult, SimProbedNetwork } from '../../../../test/framework/fake/probed-network.ts'
import { Listeners } from '../../../lib/listeners.ts'
import { createLog } from '../../../lib/log.ts'
import { MetricRegistry } from '../../../lib/metric-registry.ts'
import { POD_VERDICTS } from '../dead-pods.ts'
import { DeadPodsFeature } from './dead-pods-feature.ts'

const DAY_MS = 86_400_000

type Peer = 'a' | 'b'

/**
 * `unheard` means that the heartbeats of both peers stop. `unready` makes the Pod of `a` not ready. A pair with a time
 * is the result of all probes for that long.
 */
type Step =
  | Readonly<{ members: readonly Peer[] }>
  | 'unheard'
  | 'unready'
  | 'cutOff'
  | 'reconnected'
  | readonly [result: ProbeResult, forMs: number]

type Cluster = Readonly<{ peers?: readonly Peer[]; isLastLossRemote?: boolean; unsupportedReason?: string }>

/** The peer `a` drops out of the memberlist, and returns. */
const GONE: Step = { members: ['b'] }
const BACK: Step = { members: ['a', 'b'] }

/** Runs the feature for a Service with a Pod on this node and on `a`. Returns the verdicts and sweeps, with their times. */
async function runSteps(steps: readonly Step[], { peers = ['a', 'b'], ...cluster }: Cluster = {}) {
  const network = new SimProbedNetwork()
  const { clock } = network
  const startMs = clock.monotonicMs()
  const getSeconds = () => Math.round((clock.monotonicMs() - startMs) / 100) / 10
  const [changes, expiries] = [new Listeners(), new Listeners()]
  const verdicts: string[] = []
  const sweeps: number[] = []
  let lastVerdict = 'none'
  let members = peers
  let canServe = true

  const speakerList = {
    onChange: (listener: () => void) => changes.add(listener),
    onBfdSessionExpired: (listener: () => void) => expiries.add(listener),
    listLivePeers: () => members.map((name) => ({ name, address: '192.0.2.2', port: 7946 })),
    getBfdState: () => 'Down' as const,
    mayBeCutOff: false,
    isLastLossRemote: cluster.isLastLossRemote ?? true,
  }
  const feature = new DeadPodsFeature({
    agent: {
      deadPodResets: 7,
      resetStaleConnections: () => sweeps.push(getSeconds()) > 0,
      setEntries(_table, _owner, entries) {
        const verdict = POD_VERDICTS[entries.length - 1] ?? 'none'
        if (verdict !== lastVerdict) verdicts.push(`${verdict} at ${getSeconds()}`)
        lastVerdict = verdict
      },
    },
    kubeProxy: { unsupportedReason: cluster.unsupportedReason ?? null },
    membership: { speakerList },
    nodeProber: network.prober,
    clock,
    log: createLog('none'),
  })

  const plan = () => {
    const service = {
      service: buildService({ ips: ['10.0.0.1'] }),
      uid: '',
      endpoints: [buildReadyEndpoint('self'), { ...buildReadyEndpoint('a'), canServe }],
      listPodAddresses: () => ['10.244.1.2', '10.244.2.2'],
    }
    feature.onServicePlanned(service, null, { clusterState: buildClusterState({}) })
  }
  feature.onReplanNeeded(plan)
  changes.emit()

  for (const step of steps) {
    if (step === 'unheard') {
      expiries.emit()
    } else if (step === 'unready') {
      canServe = false
      plan()
    } else if (step === 'cutOff' || step === 'reconnected') {
      speakerList.mayBeCutOff = step === 'cutOff'
    } else if ('members' in step) {
      members = step.members
      changes.emit()
    } else {
      await network.advance(...step)
    }
  }

  return { feature, network, verdicts, sweeps }
}

const LOST = ['suspect at 1', 'replaceable at 9.5']

const CASES: readonly Readonly<{
  name: string
  steps: readonly Step[]
  cluster?: Cluster
  expected: readonly string[]
}>[] = [
  { name: 'gives up the Pod of a node that has lost power', steps: [GONE, ['timeout', 20_000]], expected: LOST },
  {
    name: 'gives up the Pod of a node whose address is unreachable',
    steps: [GONE, ['unreachable', 20_000]],
    expected: LOST,
  },
  {
    name: 'is not delayed by the grace period',
    cluster: { peers: ['a'] },
    steps: ['unheard', ['timeout', 4500], { members: [] }, ['timeout', 20_000]],
    expected: LOST,
  },
  { name: 'lists nothing for a rollout', steps: [GONE, ['refused', 20_000], BACK], expected: [] },
  {
    name: 'lists nothing for a stalled speaker',
    steps: ['unheard', ['refused', 6000], GONE, ['refused', 120_000]],
    expected: [],
  },
  { name: 'lists nothing for a Pod that is not ready', steps: ['unready', ['timeout', 120_000]], expected: [] },
  { name: 'lists nothing after its own pause', steps: [GONE, ['paused', 5500], ['refused', 20_000]], expected: [] },
  { name: 'lists nothing while its own link is down', steps: [GONE, ['linkDown', 120_000]], expected: [] },
  {
    name: 'lists nothing with another data plane',
    cluster: { unsupportedReason: 'kube-proxy is in ipvs mode' },
    steps: [GONE, ['timeout', 20_000]],
    expected: [],
  },
  {
    name: 'only suspects a Pod during a gap of 9 s, even if the speaker stays away',
    steps: [GONE, ['timeout', 8900], ['refused', 120_000]],
    expected: ['suspect at 1', 'none at 9'],
  },
  {
    name: 'waits 30 s after a gap before it gives up a Pod that is not ready',
    steps: [GONE, ['timeout', 8000], 'unready', BACK, ['refused', 60_000]],
    expected: ['suspect at 1', 'none at 8', 'dead at 38'],
  },
  {
    name: 'only suspects the Pod of a node that others still hear',
    cluster: { peers: ['a'] },
    steps: ['unheard', ['timeout', 60_000]],
    expected: ['suspect at 1'],
  },
  {
    name: 'only suspects a Pod during a gap of all nodes',
    steps: ['unheard', ['timeout', 4000], GONE, ['timeout', 20_000], { members: [] }, ['timeout', 20_000]],
    expected: ['suspect at 1'],
  },
  {
    name: 'only suspects the Pod of its only peer if the gateway is silent too',
    cluster: { peers: ['a'], isLastLossRemote: false },
    steps: [{ members: [] }, ['timeout', 60_000]],
    expected: ['suspect at 1'],
  },
  {
    name: 'gives a node 3 s to answer after this one was cut off',
    steps: ['cutOff', GONE, ['timeout', 20_100], 'reconnected', ['timeout', 5000]],
    expected: ['suspect at 1', 'replaceable at 23'],
  },
  {
    name: 'keeps the verdict about a rebooted node until its speaker is back',
    steps: [GONE, ['timeout', 25_000], ['refused', 25_000], BACK],
    expected: [...LOST, 'none at 50'],
  },
  {
    name: 'gives up a Pod again when it turns out to have died in a reboot, for a day',
    steps: [GONE, ['timeout', 25_000], BACK, ['refused', 5000], 'unready', ['refused', DAY_MS]],
    expected: [...LOST, 'none at 25', 'dead at 30', 'none at 86425'],
  },
  {
    name: 'forgets a node that stays away after a day',
    steps: [GONE, ['timeout', 2 * DAY_MS]],
    expected: [...LOST, 'none at 86409.5'],
  },
  {
    name: 'takes its verdict back during a later gap',
    steps: [GONE, ['timeout', 20_000], 'unready', BACK, ['refused', 80_000], GONE, ['timeout', 7000], BACK],
    expected: [...LOST, 'dead at 20', 'suspect at 101', 'none at 107'],
  },
]

for (const { name, steps, cluster, expected } of CASES) {
  test(`DeadPodsFeature ${name}`, async () => {
    const { verdicts, sweeps } = await runSteps(steps, cluster)

    assert.deepEqual(verdicts, expected)
    assert.equal(sweeps.length > 0, expected.join().includes('replaceable') || cluster?.unsupportedReason !== undefined)
  })
}

test('DeadPodsFeature asks for sweeps from 10 s on, and only while the node stays silent', async () => {
  const dead = await runSteps([GONE, ['timeout', 200_000]])
  const returned = await runSteps([GONE, ['timeout', 10_900], ['refused', 200_000]])

  assert.deepEqual(dead.sweeps, [10, 10.5, 11, 11.5, 12, 14, 18, 26, 42])
  assert.deepEqual(returned.sweeps, [10, 10.5, 11])
})

test('DeadPodsFeature stops probing a dead node after 90 s', async () => {
  const { network } = await runSteps([GONE, ['timeout', 200_000]])

  assert.equal(network.probeCount, 180)
})

test('DeadPodsFeature passes no failed probes on to a feature that watches the node later', async () => {
  const { network } = await runSteps(['unheard', ['timeout', 6000]])
  const states: string[] = []

  network.prober.watch({ name: 'a', address: '192.0.2.2', port: 7946 }, (state) => states.push(state))
  await network.advance('timeout', 1001)

  assert.deepEqual(states, ['running', 'silent'])
})

test("DeadPodsFeature exports the agent's count of resets", async () => {
  const { feature } = await runSteps([])
  const metrics = new MetricRegistry()

  feature.registerMetrics(metrics)

  assert.match(await metrics.render(), /^metallb_dead_pod_resets_total 7$/m)
})
