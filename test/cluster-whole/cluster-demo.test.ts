// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CLUSTER_STORY } from '../../lab/whole-cluster/cluster-story.ts'
import { ClusterDemo } from './cluster-demo-run.ts'

test('the cluster demo passes every step in under 4 minutes and leaves nothing behind', async () => {
  const startMs = performance.now()
  const demo = new ClusterDemo()
  assert.equal(await demo.ended(), 0, demo.output)
  const lines = demo.output.split('\n')
  const outcomes = CLUSTER_STORY.map(({ name }) => lines.find((line) => line.startsWith(name))?.endsWith('ok'))
  assert.deepEqual(
    outcomes,
    CLUSTER_STORY.map(() => true),
    demo.output,
  )
  assert.ok(performance.now() - startMs < 240_000)
  demo.assertGone()
})
