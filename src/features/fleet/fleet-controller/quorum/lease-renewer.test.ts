// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkLeaseHistories, LeaseSimulation } from '../../../../../test/framework/fake/fleet-lease-properties.ts'
import { getNestedField, getNestedString } from '../../../../lib/unstructured.ts'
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

function listDurations({ stores }: LeaseSimulation): readonly unknown[] {
  return [...stores.values()].map(({ lease }) => getNestedField(lease, 'spec', 'leaseDurationSeconds'))
}

/** Tells the renewer of cluster a how long its routers keep routes, and lets it renew. */
async function reportWithdrawalTime(history: LeaseSimulation, withdrawalMs: number | null): Promise<void> {
  history.rounds.get('a')?.setWithdrawalTime(withdrawalMs)
  await history.advance(6000)
}

for (const { withdrawalMs, seconds } of [
  { withdrawalMs: 900, seconds: 15 },
  { withdrawalMs: 4000, seconds: 15 },
  { withdrawalMs: 4100, seconds: 16 },
  { withdrawalMs: 90_000, seconds: 101 },
  { withdrawalMs: Infinity, seconds: 315 },
]) {
  test(`SingleActiveLeaseRenewer takes over after ${seconds} s from a holder whose routes stay for ${withdrawalMs} ms`, async () => {
    const history = await startWithHolder()
    await reportWithdrawalTime(history, withdrawalMs)
    assert.deepEqual(listDurations(history), [seconds, seconds, seconds])
    history.rounds.get('a')?.close()
    await history.advance(seconds * 1000 - 2500)
    assert.deepEqual(listHolders(history), ['a', 'a', 'a'])
    await history.advance(9000)
    assert.deepEqual(
      [listHolders(history), listDurations(history)],
      [
        ['b', 'b', 'b'],
        [15, 15, 15],
      ],
    )
  })
}

test('SingleActiveLeaseRenewer keeps the Lease duration while the withdrawal time is unknown, even after a restart', async () => {
  const history = await startWithHolder()
  await reportWithdrawalTime(history, 90_000)
  await reportWithdrawalTime(history, null)
  assert.deepEqual(listDurations(history), [101, 101, 101])
  history.restart('a', 'acquire')
  await reportWithdrawalTime(history, null)
  assert.deepEqual(listDurations(history), [101, 101, 101])
  await reportWithdrawalTime(history, 900)
  assert.deepEqual(listDurations(history), [15, 15, 15])
})

test('SingleActiveLeaseRenewer waits for the duration of Leases that were deleted', async () => {
  const history = await startWithHolder()
  await reportWithdrawalTime(history, 90_000)
  history.rounds.get('a')?.close()
  for (const store of history.stores.values()) store.lease = null
  await history.advance(100_000)
  assert.deepEqual(listHolders(history), ['', '', ''])
  await history.advance(10_000)
  assert.deepEqual(listHolders(history), ['b', 'b', 'b'])
})

test('SingleActiveLeaseRenewer does not name a holder that has stopped renewing its long Leases', async () => {
  const history = await startWithHolder()
  await reportWithdrawalTime(history, 90_000)
  history.rounds.get('a')?.close()
  await history.advance(LEASE_DURATION_MS + 5000)
  assert.equal(history.rounds.get('b')?.view.leadingHolder, null)
})

for (const { written, seconds } of [
  { written: 1, seconds: 15 },
  { written: 'long', seconds: 15 },
  { written: 2 ** 31 - 1, seconds: 315 },
]) {
  test(`SingleActiveLeaseRenewer reads another cluster's leaseDurationSeconds of ${written} as ${seconds}`, async () => {
    const history = await startWithHolder()
    history.rounds.get('a')?.close()
    for (const { lease } of history.stores.values())
      Object.assign(Object(lease?.['spec']), { leaseDurationSeconds: written })
    await history.advance(seconds * 1000 - 500)
    assert.deepEqual(listHolders(history), ['a', 'a', 'a'])
    await history.advance(7000)
    assert.deepEqual(listHolders(history), ['b', 'b', 'b'])
  })
}
