// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimProbedNetwork } from '../../../test/framework/fake/probed-network.ts'
import type { NodeState } from './node-prober.ts'

const NODE = { name: 'a', address: '192.0.2.1', port: 7946 }

test('NodeProber sends one series of probes for all listeners of a node', async () => {
  const network = new SimProbedNetwork()
  const first: NodeState[] = []
  const second: NodeState[] = []
  network.prober.watch(NODE, (state) => first.push(state))
  network.prober.watch(NODE, (state) => second.push(state))

  await network.advance('timeout', 1001)

  assert.deepEqual(first, ['running', 'silent'])
  assert.deepEqual(second, first)
  assert.equal(network.probeCount, 3)
})

test('NodeProber probes a node until its last listener has stopped', async () => {
  const network = new SimProbedNetwork()
  const stopFirst = network.prober.watch(NODE, () => {})
  const stopSecond = network.prober.watch(NODE, () => {})

  stopFirst()
  await network.advance('refused', 2500)
  assert.equal(network.probeCount, 3)

  stopSecond()
  await network.advance('refused', 5000)
  assert.equal(network.probeCount, 3)
})

test('NodeProber starts a new watch afresh, and lets no earlier listener stop it', async () => {
  const network = new SimProbedNetwork()
  const stopEarlier = network.prober.watch(NODE, () => {})
  await network.advance('timeout', 2001)
  stopEarlier()

  const states: NodeState[] = []
  network.prober.watch(NODE, (state) => states.push(state))
  stopEarlier()
  await network.advance('timeout', 1001)

  assert.deepEqual(states, ['running', 'silent'])
})
