// SPDX-License-Identifier: Apache-2.0
/** Many rolling updates on a whole cluster, in each mode. Its argument: their number. Each test goes on from the last. */
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { type ConnectionScene, openConnectionScene, rollOut } from './connections-scene.ts'
import { assertRollingUpdates, measureRollingUpdates } from './rolling-updates.ts'

const UPDATES = Number(process.argv[2])

let scene: ConnectionScene
before(async () => {
  scene = await openConnectionScene()
})

test('with connection forwarding, rolling updates refuse and break no connection', async (t) => {
  await assertRollingUpdates(t, scene, { updates: UPDATES, keepsConnections: true })
})

test('without connection forwarding, rolling updates refuse no connection', async (t) => {
  await rollOut(scene, 'speaker.connections=off')
  await assertRollingUpdates(t, scene, { updates: UPDATES, keepsConnections: false })
})

// This is the control: it shows that the value works, and that the tests above can fail.
test("with MetalLB's rule, rolling updates refuse connections", async (t) => {
  await rollOut(scene, 'speaker.preferReadyEndpoints=false')
  for (const { protocol, refused } of await measureRollingUpdates(t, scene, Math.min(UPDATES, 5))) {
    assert.ok(refused > 0, `${protocol}: no connection was refused`)
  }
})
