// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject } from '../../lib/object.ts'
import { LastingSource } from './lasting-source.ts'

const metadata = (name: string, namespace = 'metallb-system') => ({ name, namespace, labels: {}, annotations: {} })
const pool = (name: string, last = 9): KubeObject => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: metadata(name),
  spec: { addresses: [`192.0.2.1-192.0.2.${last}`] },
})
const service = (name: string): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: metadata(name, 'default'),
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
})

/**
 * Creates a started guard with a listener and a fake CRD checker, which reports deliberate deletions until
 * `presence.cause` is set.
 */
async function rig(...objects: readonly KubeObject[]) {
  const api = new MemoryObjects()
  api.apply(...objects)
  const clock = new SimClock()
  const ground: { why: string | null; looks: number; answered: Promise<void> } = {
    why: null,
    looks: 0,
    answered: Promise.resolve(),
  }
  const installation = {
    begin: () => {},
    look: async () => {
      ground.looks++
      await ground.answered
      const { why } = ground
      return () => why
    },
  }
  const lines: string[] = []
  const log = createLog('info', (line) => lines.push(line))
  const source = new LastingSource(api.open(), { installation, clock, log })
  const known = new Set<string>()
  await source.start({
    onEvents: (events) => {
      for (const { type, object } of events) {
        if (type === 'applied') known.add(object.metadata.name)
        else known.delete(object.metadata.name)
      }
    },
    onProblems: () => {},
  })
  const remove = (...names: readonly string[]) => {
    for (const name of names) api.delete('IPAddressPool', 'metallb-system', name)
  }
  const names = async (passedMs = 0) => {
    await clock.advance(passedMs)
    return [...known].toSorted((a, b) => (a < b ? -1 : 1)).join(' ')
  }
  return { api, ground, source, remove, names, lines }
}

test('ConfigDeletionGuard forwards deliberate deletions after checking the CRD', async () => {
  const { api, remove, names, ground } = await rig(pool('a'), pool('b'), pool('c'), service('web'))
  remove('a', 'b')
  assert.equal(await names(), 'c web')
  assert.ok(ground.looks <= 2, `${ground.looks} checks`)
  const { looks } = ground
  api.delete('Service', 'default', 'web')
  assert.equal(await names(), 'c')
  assert.equal(ground.looks, looks, 'the deletion of a Service is not checked')
})

test('ConfigDeletionGuard suppresses cascading deletions, warns once and forwards other events', async () => {
  const { api, remove, names, ground, lines } = await rig(pool('a'), pool('b'), service('web'))
  ground.why = 'the definition is being deleted'
  remove('a')
  assert.equal(await names(), 'a b web')
  remove('b')
  api.apply(service('late'))
  api.delete('Service', 'default', 'web')
  assert.equal(await names(60_000), 'a b late')
  assert.equal(lines.length, 1)
  assert.match(lines[0] ?? '', /stays in use as it was.*the definition is being deleted/)
})

test('ConfigDeletionGuard discards a deletion if the object is recreated before the check completes', async () => {
  const { api, remove, names, ground } = await rig(pool('a'))
  const answer = Promise.withResolvers<void>()
  ground.answered = answer.promise
  remove('a')
  await names()
  api.apply(pool('a', 5))
  answer.resolve()
  assert.equal(await names(), 'a')
  remove('a')
  assert.equal(await names(), '')
})

test('ConfigDeletionGuard drops objects that are still missing 10 s after the last object was recreated', async () => {
  const { api, remove, names, ground } = await rig(pool('a'), pool('b'), pool('c'))
  ground.why = 'the definition is gone'
  remove('a', 'b', 'c')
  assert.equal(await names(3_600_000), 'a b c')
  ground.why = null
  api.apply(pool('a'))
  assert.equal(await names(9000), 'a b c')
  api.apply(pool('a', 5)) // An update does not count as a new object.
  api.apply(pool('b'))
  assert.equal(await names(9000), 'a b c')
  assert.equal(await names(1000), 'a b')
  remove('a')
  assert.equal(await names(), 'b')
})

test('ConfigDeletionGuard keeps all objects if the CRD is deleted again while the configuration is being recreated', async () => {
  const { api, remove, names, ground } = await rig(pool('a'), pool('b'))
  ground.why = 'the definition is gone'
  remove('a', 'b')
  await names()
  api.apply(pool('a'))
  remove('a')
  assert.equal(await names(20_000), 'a b')
})

test('ConfigDeletionGuard forwards no events after stop', async () => {
  const { source, remove, names, ground } = await rig(pool('a'))
  const answer = Promise.withResolvers<void>()
  ground.answered = answer.promise
  remove('a')
  await source.stop()
  answer.resolve()
  assert.equal(await names(), 'a')
})
