// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CLUSTER_DEMO_STEPS } from '../../demo/cluster/scenario.ts'
import { ClusterDemoProcess } from './cluster-demo-process.ts'

test('the cluster demo passes every step and leaves nothing behind', async () => {
  const demo = new ClusterDemoProcess()
  assert.equal(await demo.waitForExit(), 0, demo.output)
  const lines = demo.output.split('\n')
  const outcomes = CLUSTER_DEMO_STEPS.map(({ name }) => lines.find((line) => line.startsWith(name))?.endsWith('ok'))
  assert.deepEqual(
    outcomes,
    CLUSTER_DEMO_STEPS.map(() => true),
    demo.output,
  )
  demo.assertCleanedUp()
})
