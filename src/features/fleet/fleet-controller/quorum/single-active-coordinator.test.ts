// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import { SingleActiveCoordinator } from './single-active-coordinator.ts'

const SHOP = 'default/shop'

/**
 * Creates a replica of cluster a that receives no permit requests. All Leases are continuously renewed for `holder`,
 * which lists `names` as its API servers.
 */
function createFixture(holder: string, names = 'a,b,w') {
  const clock = new SimClock()
  const state = { writes: false, version: 0 }
  const buildLease = (uid: string) => ({
    metadata: { uid, resourceVersion: `${++state.version}`, annotations: { 'fleet.metallb.io/api-servers': names } },
    spec: { holderIdentity: holder },
  })
  const coordinator: SingleActiveCoordinator = new SingleActiveCoordinator({
    self: 'a',
    servers: { all: ['a', 'b', 'w'].map((name) => ({ name, api: { request: async () => buildLease(name) } })) },
    mayWrite: () => state.writes,
    podIp: null,
    clock,
    bootMs: () => clock.monotonicMs(),
    onChange: (key) => coordinator.getQuorumState(key),
  })
  coordinator.getQuorumState(SHOP)
  const getProblemAfter = async (ms: number) => {
    await clock.advance(ms)
    return coordinator.getQuorumState(SHOP).problem?.code
  }
  return { state, getProblemAfter }
}

test('in the serving cluster, the fleet controller waits 45 s after a leader change for speakers to request single-active permits', async () => {
  const { state, getProblemAfter } = createFixture('a')
  assert.equal(await getProblemAfter(6000), undefined)
  state.writes = true
  assert.equal(await getProblemAfter(35_000), undefined)
  assert.equal(await getProblemAfter(10_000), 'permitNotRequested')
})

test('in a standby cluster, the fleet controller reports that speakers request no single-active permits 10 s after a leader change', async () => {
  const { state, getProblemAfter } = createFixture('b')
  assert.equal(await getProblemAfter(20_000), undefined)
  state.writes = true
  assert.equal(await getProblemAfter(10_000), 'permitNotRequested')
})

test('a cluster reports noQuorum if the single-active Lease holder uses different API servers, so that the holder keeps the Leases', async () => {
  assert.equal(await createFixture('b', 'a,b,x').getProblemAfter(2000), 'noQuorum')
})
