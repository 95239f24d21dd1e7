// SPDX-License-Identifier: Apache-2.0
/** Tests through `RedispatchFeature` what happens when a speaker is gone while the kernel of its node answers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterState,
  buildNode,
  buildReadyEndpoint,
  buildService,
} from '../../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { type ProbeResult, SimProbedNetwork } from '../../../../test/framework/fake/probed-network.ts'
import { Listeners } from '../../../lib/listeners.ts'
import { createLog } from '../../../lib/log.ts'
import { RedispatchFeature } from './redispatch-feature.ts'

const POD = '10.244.2.2'
const clusterState = buildClusterState({ nodes: ['a', 'b'].map((name) => buildNode(name)) })

/** Runs the feature on the node `a`. The Service has a Pod there, and the Pods `podsOfB` on the node `b`. */
function startFeature(fields: Parameters<typeof buildService>[0] = {}) {
  const network = new SimProbedNetwork()
  const state = { avoided: 0, podsOfB: [POD], peers: [{ name: 'b', address: '192.0.2.2', port: 7946 }] }
  const members = new Listeners()

  const feature = new RedispatchFeature({
    node: 'a',
    agent: {
      familiesWithoutDup: [],
      getTableState: () => ({ code: 'writing' }),
      setEntries: (_table, _owner, entries) => void (state.avoided = entries.length),
    },
    kubeProxy: { unsupportedReason: null },
    links: { list: () => [] },
    membership: {
      onChange: (listener) => members.add(listener),
      speakerList: { listLivePeers: () => state.peers },
    },
    nodeProber: network.prober,
    isApiUnavailable: () => false,
    clock: network.clock,
    log: createLog('none'),
  })

  const plan = () => {
    const endpoints = ['a', ...state.podsOfB.map(() => 'b')].map(buildReadyEndpoint)
    const listPodAddresses = () => ['10.244.1.2', ...state.podsOfB]
    feature.onServicePlanned({ service: buildService(fields), uid: '', endpoints, listPodAddresses }, null, {
      clusterState,
    })
  }
  feature.onReplanNeeded(plan)
  members.emit()
  plan()

  return {
    network,
    feature,
    state,
    plan,
    /** Lets time pass, during which the node's kernel answers and its first Pod gives this result. */
    advance: async (result: ProbeResult, durationMs: number) => {
      network.resultsByAddress.set(POD, result)
      await network.advance('refused', durationMs)
    },
    loseSpeaker: () => {
      state.peers = []
      members.emit()
    },
  }
}

for (const { name, before, after, expected } of [
  { name: 'a Pod that has answered is silent', before: 'refused', after: 'timeout', expected: 1 },
  { name: 'a Pod that has answered is unreachable', before: 'refused', after: 'unreachable', expected: 1 },
  {
    name: 'the Pod still answers, or a NetworkPolicy rejects for it',
    before: 'refused',
    after: 'refused',
    expected: 0,
  },
  { name: 'a NetworkPolicy has always dropped the probes', before: 'timeout', after: 'timeout', expected: 0 },
  { name: 'a firewall has always prohibited the probes', before: 'unreachable', after: 'unreachable', expected: 0 },
] as const) {
  test(`RedispatchFeature ${expected ? 'avoids' : 'keeps'} the Pods of a node without a speaker if ${name}`, async () => {
    const { state, advance, loseSpeaker } = startFeature()
    await advance(before, 3000)

    loseSpeaker()
    await advance(after, 3000)

    assert.equal(state.avoided, expected)
  })
}

test('RedispatchFeature stops trusting a Pod whose probes a new NetworkPolicy drops', async () => {
  const { state, advance, loseSpeaker } = startFeature()
  await advance('refused', 3_600_000)
  await advance('timeout', 310_000)
  assert.equal(state.avoided, 0, 'the speaker still runs')

  loseSpeaker()
  await advance('timeout', 10_000)

  assert.equal(state.avoided, 0)
})

test('RedispatchFeature trusts a Pod that the Pod network reaches only after the start', async () => {
  const { state, advance, loseSpeaker } = startFeature()
  await advance('unreachable', 5000)
  await advance('refused', 10_000)

  loseSpeaker()
  await advance('timeout', 3000)
  assert.equal(state.avoided, 1)

  await advance('refused', 3000)
  assert.equal(state.avoided, 0, 'the Pod answers again')
})

test('RedispatchFeature does not blame a node for a Pod that is deleted while the speaker restarts', async () => {
  const { state, plan, advance, loseSpeaker } = startFeature()
  await advance('refused', 3000)
  loseSpeaker()

  state.podsOfB = ['10.244.2.3']
  plan()
  await advance('timeout', 10_000)

  assert.equal(state.avoided, 0)
})

test('RedispatchFeature probes a healthy Pod once in five minutes, and not after it is closed', async () => {
  const { network, feature, advance } = startFeature()
  await advance('refused', 3_600_000)
  network.probeCount = 0

  await advance('refused', 3_600_000)
  assert.equal(network.probeCount, 12)

  feature.close()
  assert.equal(network.clock.pendingTimerCount, 0)
})

test('RedispatchFeature probes no Pod of a Service with the policy Local', async () => {
  const { network, advance } = startFeature({ externalTrafficPolicy: 'Local' })
  await advance('refused', 60_000)
  assert.equal(network.probeCount, 0)
})
