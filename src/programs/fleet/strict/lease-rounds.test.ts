// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkLeaseHistories, History } from '../../../../test/sim/lease-histories.ts'
import { LEASE_MS, SURE_MS } from '../../../fleet/quorum.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { LeaseRounds } from './lease-rounds.ts'

test('QuorumLeaseRenewer never lets two clusters serve in random histories, and one serves when faults end or API servers are only slow', () =>
  checkLeaseHistories(3, (options) => new LeaseRounds('default/shop', options)))

/** Starts the clusters a and b, and returns once a serves. From then on, b also tries to acquire the Leases. */
async function startWithHolder(): Promise<History> {
  const history = new History(
    () => 0,
    (options) => new LeaseRounds('default/shop', options),
  )
  history.restart('b', 'leave')
  await history.pass(LEASE_MS + 5000)
  assert.deepEqual(await history.pass(1000), ['a'])
  history.restart('b', 'take')
  return history
}

function listHolders({ stores }: History): readonly string[] {
  return [...stores.values()].map(({ lease }) => textAt(lease, 'spec', 'holderIdentity'))
}

test('QuorumLeaseRenewer does not overwrite a Lease with a delayed renewal after another cluster has acquired it', async () => {
  const history = await startWithHolder()
  const DELAY_MS = 2 * LEASE_MS
  // For one round only cluster a sends requests, and its renewals are delayed. Then it stops.
  history.rounds.get('b')?.close()
  for (const server of history.stores.keys()) history.latencies.set(server, () => [DELAY_MS, 0])
  await history.pass(2000)
  history.rounds.get('a')?.close()
  history.latencies.clear()
  history.restart('b', 'take')
  await history.pass(LEASE_MS + 5000)
  assert.deepEqual(listHolders(history), ['b', 'b', 'b'])
  history.rounds.get('b')?.close()
  const readLeases = () => [...history.stores.values()].map(({ lease }) => lease)
  const taken = readLeases()
  await history.pass(DELAY_MS)
  assert.deepEqual(readLeases(), taken)
})

test('QuorumLeaseRenewer retries a lost renewal in time and does not treat its late timeout as a failure', async () => {
  const history = await startWithHolder()
  for (const server of history.stores.keys()) history.delays.set(`a ${server}`, Infinity)
  await history.pass(4000)
  history.delays.clear()
  for (const server of history.stores.keys()) history.latencies.set(server, () => [0, 1000])
  for (let passedMs = 0; passedMs < 2 * SURE_MS; passedMs += 500) {
    assert.deepEqual(await history.pass(500), ['a'])
    assert.equal(history.rounds.get('a')?.view.first, 'a')
  }
})

test('QuorumLeaseRenewer stops renewing when it gets no responses, so that another cluster takes over', async () => {
  const history = await startWithHolder()
  history.losesAnswers.add('a a').add('a b')
  await history.pass(SURE_MS + 2 * LEASE_MS)
  assert.deepEqual(await history.pass(1000), ['b'])
})
