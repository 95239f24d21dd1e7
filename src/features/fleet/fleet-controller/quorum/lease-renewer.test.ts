// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkLeaseHistories, LeaseSimulation } from '../../../../../test/framework/fake/fleet-lease-properties.ts'
import { getNestedString } from '../../../../lib/unstructured.ts'
import { LEASE_RENEW_DEADLINE_MS } from '../../../../model/fleet/announce-permit-codec.ts'
import { LEASE_DURATION_MS } from '../../policy/single-active-lease-election.ts'
import { SingleActiveLeaseRenewer } from './lease-renewer.ts'

test('SingleActiveLeaseRenewer never lets two clusters serve in random histories, and one serves when faults end or API servers are only slow', () =>
  checkLeaseHistories(3, (options) => new SingleActiveLeaseRenewer('default/shop', options)))

/** Starts the clusters a and b, and returns once a serves. From then on, b also tries to acquire the Leases. */
async function startWithHolder(): Promise<LeaseSimulation> {
  const history = new LeaseSimulation(
    () => 0,
    (options) => new SingleActiveLeaseRenewer('default/shop', options),
  )
  history.restart('b', 'release')
  await history.advance(LEASE_DURATION_MS + 5000)
  assert.deepEqual(await history.advance(1000), ['a'])
  history.restart('b', 'acquire')
  return history
}

function listHolders({ stores }: LeaseSimulation): readonly string[] {
  return [...stores.values()].map(({ lease }) => getNestedString(lease, 'spec', 'holderIdentity'))
}

test('SingleActiveLeaseRenewer does not overwrite a Lease with a delayed renewal after another cluster has acquired it', async () => {
  const history = await startWithHolder()
  const DELAY_MS = 2 * LEASE_DURATION_MS
  // For one round only cluster a sends requests, and its renewals are delayed. Then it stops.
  history.rounds.get('b')?.close()
  for (const server of history.stores.keys()) history.latencies.set(server, () => [DELAY_MS, 0])
  await history.advance(2000)
  history.rounds.get('a')?.close()
  history.latencies.clear()
  history.restart('b', 'acquire')
  await history.advance(LEASE_DURATION_MS + 5000)
  assert.deepEqual(listHolders(history), ['b', 'b', 'b'])
  history.rounds.get('b')?.close()
  const readLeases = () => [...history.stores.values()].map(({ lease }) => lease)
  const acquired = readLeases()
  await history.advance(DELAY_MS)
  assert.deepEqual(readLeases(), acquired)
})

test('SingleActiveLeaseRenewer retries a lost Lease renewal in time and does not treat the late timeout of the lost request as a failure', async () => {
  const history = await startWithHolder()
  for (const server of history.stores.keys()) history.delays.set(`a ${server}`, Infinity)
  await history.advance(4000)
  history.delays.clear()
  for (const server of history.stores.keys()) history.latencies.set(server, () => [0, 1000])
  for (let passedMs = 0; passedMs < 2 * LEASE_RENEW_DEADLINE_MS; passedMs += 500) {
    assert.deepEqual(await history.advance(500), ['a'])
    assert.equal(history.rounds.get('a')?.view.leadingHolder, 'a')
  }
})

test('SingleActiveLeaseRenewer stops renewing when it gets no responses, so that another cluster takes over', async () => {
  const history = await startWithHolder()
  history.dropsResponses.add('a a').add('a b')
  await history.advance(LEASE_RENEW_DEADLINE_MS + 2 * LEASE_DURATION_MS)
  assert.deepEqual(await history.advance(1000), ['b'])
})
