// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CLUSTER_DEMO_STEPS } from '../../demo/cluster/scenario.ts'
import { ClusterDemoProcess } from './cluster-demo-process.ts'

test('the cluster demo passes every step, shows the requests during a power loss, and leaves nothing behind', async () => {
  const demo = new ClusterDemoProcess()
  assert.equal(await demo.waitForExit(), 0, demo.output)
  const lines = demo.output.split('\n')
  const outcomes = CLUSTER_DEMO_STEPS.map(({ name }) => lines.find((line) => line.startsWith(name))?.endsWith('ok'))
  assert.deepEqual(
    outcomes,
    CLUSTER_DEMO_STEPS.map(() => true),
    demo.output,
  )
  const rows = lines.flatMap((line) => /client: ([.sX]+)$/.exec(line)?.[1] ?? [])
  // The first row includes the move of the address, so only later ones show the dead Pod.
  assert.match(rows.slice(1).join(''), /s/, demo.output)
  assert.match(rows.at(-1) ?? '', /^\.+$/, demo.output)
  demo.assertCleanedUp()
})
