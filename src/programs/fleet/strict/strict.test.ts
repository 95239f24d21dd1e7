// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { Strict } from './strict.ts'

const SHOP = 'default/shop'

/** A replica of cluster a, which no speaker asks. Somebody renews all Leases for `holder`, who calls the API servers `names`. */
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

test('a new leader of the cluster that serves is patient: after an outage of the API server, speakers ask the old one for long', async () => {
  const { scene, problemAfter } = open('a')
  assert.equal(await problemAfter(6000), undefined)
  scene.writes = true
  assert.equal(await problemAfter(35_000), undefined)
  assert.equal(await problemAfter(10_000), 'noSpeakerAsks')
})

test('a new leader of a cluster that stands by says soon that no speaker asks', async () => {
  const { scene, problemAfter } = open('b')
  assert.equal(await problemAfter(20_000), undefined)
  scene.writes = true
  assert.equal(await problemAfter(10_000), 'noSpeakerAsks')
})

test('a cluster that may not take the Leases of the holder says that it cannot serve, so the holder keeps them', async () => {
  assert.equal(await open('b', 'a,b,x').problemAfter(2000), 'noQuorum')
})
