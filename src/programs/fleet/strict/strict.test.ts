// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { Strict } from './strict.ts'

const SHOP = 'default/shop'

/**
 * Creates a replica of cluster a that receives no permit requests. All Leases are continuously renewed for `holder`,
 * which lists `names` as its API servers.
 */
function open(holder: string, names = 'a,b,w') {
  const clock = new SimClock()
  const scene = { writes: false, version: 0 }
  const lease = (uid: string) => ({
    metadata: { uid, resourceVersion: `${++scene.version}`, annotations: { 'fleet.metallb.io/api-servers': names } },
    spec: { holderIdentity: holder },
  })
  const strict: Strict = new Strict({
    self: 'a',
    servers: { all: ['a', 'b', 'w'].map((name) => ({ name, api: { request: async () => lease(name) } })) },
    writes: () => scene.writes,
    podIp: null,
    clock,
    bootMs: () => clock.monotonicMs(),
    onChange: (key) => strict.view(key),
  })
  strict.view(SHOP)
  const problemAfter = async (ms: number) => {
    await clock.advance(ms)
    return strict.view(SHOP).problem?.code
  }
  return { scene, problemAfter }
}

test('SingleActiveCoordinator waits 45 s for permit requests after a leader change in the serving cluster', async () => {
  const { scene, problemAfter } = open('a')
  assert.equal(await problemAfter(6000), undefined)
  scene.writes = true
  assert.equal(await problemAfter(35_000), undefined)
  assert.equal(await problemAfter(10_000), 'noSpeakerAsks')
})

test('SingleActiveCoordinator reports missing permit requests 10 s after a leader change in a standby cluster', async () => {
  const { scene, problemAfter } = open('b')
  assert.equal(await problemAfter(20_000), undefined)
  scene.writes = true
  assert.equal(await problemAfter(10_000), 'noSpeakerAsks')
})

test('SingleActiveCoordinator reports noQuorum if the Lease holder uses different API servers, so that the holder keeps the Leases', async () => {
  assert.equal(await open('b', 'a,b,x').problemAfter(2000), 'noQuorum')
})
