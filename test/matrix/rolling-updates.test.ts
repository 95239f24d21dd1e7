// SPDX-License-Identifier: Apache-2.0
/**
 * Runs many rolling updates on an e2e cluster, with and without connection forwarding. ROLLING_UPDATES is the number of
 * updates. Each test builds on the state that the previous one left.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import {
  type ConnectionForwardingFixture,
  createConnectionForwardingFixture,
  rollOutHelmValue,
} from '../framework/connections/connections-fixture.ts'
import { assertRollingUpdates, measureRollingUpdates } from '../framework/connections/rolling-updates.ts'

const UPDATES = Number(process.env['ROLLING_UPDATES'] ?? 20)

let fixture: ConnectionForwardingFixture
before(async () => {
  fixture = await createConnectionForwardingFixture()
})

test('with connection forwarding, rolling updates refuse and break no connection', async (t) => {
  await assertRollingUpdates(t, fixture, { updates: UPDATES, keepsConnections: true })
})

test('without connection forwarding, rolling updates refuse no connection', async (t) => {
  await rollOutHelmValue(fixture, 'speaker.connectionForwarding=false')
  await assertRollingUpdates(t, fixture, { updates: UPDATES, keepsConnections: false })
})

// This is the control case: it shows that the chart value takes effect, and that the tests above can fail.
test('with preferReadyEndpoints=false, as in MetalLB, rolling updates refuse connections', async (t) => {
  await rollOutHelmValue(fixture, 'speaker.preferReadyEndpoints=false')
  for (const { protocol, refused } of await measureRollingUpdates(t, fixture, Math.min(UPDATES, 5))) {
    assert.ok(refused > 0, `${protocol}: no connection was refused`)
  }
})
