// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { ConfigDeletionGuard } from './config-deletion-guard.ts'

const buildMetadata = (name: string, namespace = 'metallb-system') => ({ name, namespace, labels: {}, annotations: {} })
const buildPool = (name: string, last = 9): KubeObject => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: buildMetadata(name),
  spec: { addresses: [`192.0.2.1-192.0.2.${last}`] },
})
const buildService = (name: string): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: buildMetadata(name, 'default'),
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
})

/**
 * Creates a started guard with a listener and a fake CRD checker, which reports deliberate deletions until
 * `presence.cause` is set.
 */
async function createFixture(...objects: readonly KubeObject[]) {
  const api = new MemoryApiServer()
  api.apply(...objects)
  const clock = new SimClock()
  const presence: { cause: string | null; checks: number; responded: Promise<void> } = {
    cause: null,
    checks: 0,
    responded: Promise.resolve(),
  }
  const crdPresence = {
    start: () => {},
    check: async () => {
      presence.checks++
      await presence.responded
      const { cause } = presence
      return () => cause
    },
  }
  const lines: string[] = []
  const log = createLog('info', (line) => lines.push(line))
  const source = new ConfigDeletionGuard(api.createClient(), { crdPresence, clock, log })
  const objectNames = new Set<string>()
  await source.start({
    onEvents: (events) => {
      for (const { type, object } of events) {
        if (type === 'applied') objectNames.add(object.metadata.name)
        else objectNames.delete(object.metadata.name)
      }
    },
    onProblems: () => {},
  })
  const remove = (...poolNames: readonly string[]) => {
    for (const name of poolNames) api.delete('IPAddressPool', 'metallb-system', name)
  }
  const listNames = async (elapsedMs = 0) => {
    await clock.advance(elapsedMs)
    return [...objectNames].toSorted((a, b) => (a < b ? -1 : 1)).join(' ')
  }
  return { api, presence, source, remove, listNames, lines }
}

test('ConfigDeletionGuard passes on the deliberate deletion of a configuration object after checking that its CRD still exists', async () => {
  const { api, remove, listNames, presence } = await createFixture(
    buildPool('a'),
    buildPool('b'),
    buildPool('c'),
    buildService('web'),
  )
  remove('a', 'b')
  assert.equal(await listNames(), 'c web')
  assert.ok(presence.checks <= 2, `${presence.checks} checks`)
  const { checks } = presence
  api.delete('Service', 'default', 'web')
  assert.equal(await listNames(), 'c')
  assert.equal(presence.checks, checks, 'the deletion of a Service is not checked')
})

test('ConfigDeletionGuard suppresses cascading deletions of configuration objects, warns once, and passes on other watch events', async () => {
  const { api, remove, listNames, presence, lines } = await createFixture(
    buildPool('a'),
    buildPool('b'),
    buildService('web'),
  )
  presence.cause = 'the CRD is being deleted'
  remove('a')
  assert.equal(await listNames(), 'a b web')
  remove('b')
  api.apply(buildService('late'))
  api.delete('Service', 'default', 'web')
  assert.equal(await listNames(60_000), 'a b late')
  assert.equal(lines.length, 1)
  assert.match(lines[0] ?? '', /the previous configuration stays in use.*the CRD is being deleted/)
})

test('ConfigDeletionGuard ignores the deletion of a configuration object that is recreated before the CRD check completes', async () => {
  const { api, remove, listNames, presence } = await createFixture(buildPool('a'))
  const response = Promise.withResolvers<void>()
  presence.responded = response.promise
  remove('a')
  await listNames()
  api.apply(buildPool('a', 5))
  response.resolve()
  assert.equal(await listNames(), 'a')
  remove('a')
  assert.equal(await listNames(), '')
})

test('ConfigDeletionGuard drops configuration objects that are still missing 10 s after the last lost object was recreated', async () => {
  const { api, remove, listNames, presence } = await createFixture(buildPool('a'), buildPool('b'), buildPool('c'))
  presence.cause = 'the CRD is gone'
  remove('a', 'b', 'c')
  assert.equal(await listNames(3_600_000), 'a b c')
  presence.cause = null
  api.apply(buildPool('a'))
  assert.equal(await listNames(9000), 'a b c')
  api.apply(buildPool('a', 5)) // An update does not count as a new object.
  api.apply(buildPool('b'))
  assert.equal(await listNames(9000), 'a b c')
  assert.equal(await listNames(1000), 'a b')
  remove('a')
  assert.equal(await listNames(), 'b')
})

test('ConfigDeletionGuard keeps all objects if the CRD is deleted again while the configuration is being recreated', async () => {
  const { api, remove, listNames, presence } = await createFixture(buildPool('a'), buildPool('b'))
  presence.cause = 'the CRD is gone'
  remove('a', 'b')
  await listNames()
  api.apply(buildPool('a'))
  remove('a')
  assert.equal(await listNames(20_000), 'a b')
})

test('ConfigDeletionGuard forwards no watch events after it is stopped', async () => {
  const { source, remove, listNames, presence } = await createFixture(buildPool('a'))
  const response = Promise.withResolvers<void>()
  presence.responded = response.promise
  remove('a')
  await source.stop()
  response.resolve()
  assert.equal(await listNames(), 'a')
})
