// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { buildPeerObject, buildPoolObject, NAMESPACE } from '../../test/framework/builders/model/kube-objects.ts'
import { createApiError, ScriptedKubeApi } from '../../test/framework/fake/scripted-api.ts'
import { waitTimerTicks } from '../../test/framework/fake/timer-ticks.ts'
import { serializeLastGoodConfig } from '../daemon/last-good-config-codec.ts'
import { readLastGoodConfigMap } from '../daemon/last-good-configmap.ts'
import { type Clock, systemClock } from '../lib/clock.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { runToCompletion } from '../lib/steps.ts'
import { EMPTY_MERGED_CONFIG, type LastGoodConfig, mergeWithLastGoodConfig } from '../model/config/merge-last-good.ts'
import { LastGoodConfigWriter } from './last-good-config-writer.ts'

/** A clock on which one second takes 5 ms. */
const quickClock = { ...systemClock, after: (ms: number, fire: () => void) => systemClock.after(ms / 200, fire) }
const sleepBriefly = () => waitTimerTicks(50)

const buildLastGoodConfig = (...objects: KubeObject[]): LastGoodConfig =>
  runToCompletion(
    mergeWithLastGoodConfig({ objects, unparsable: [] }, EMPTY_MERGED_CONFIG.lastGood, { namespace: NAMESPACE }),
  ).lastGood

function createFixture(clock: Clock = quickClock) {
  const api = new ScriptedKubeApi()
  const lines: string[] = []
  const log = createLog('info', (line) => lines.push(line))
  const lease = { mayWrite: true }
  const writer = new LastGoodConfigWriter({ api, namespace: NAMESPACE, clock, log, mayWrite: () => lease.mayWrite })
  const listPatches = () => api.requests.filter(({ method }) => method === 'PATCH')
  /** Decodes the written ConfigMaps in the same way as a starting controller. */
  const written = async () => {
    return await Promise.all(
      listPatches().map(({ body }) =>
        readLastGoodConfigMap({ api: { request: () => Promise.resolve(body) }, namespace: NAMESPACE }),
      ),
    )
  }
  /** Waits for `count` writes, or at most 50 s, and returns the written configurations. */
  const waitForWrites = async (count: number) => {
    for (let tries = 0; tries < 1000 && listPatches().length < count; tries++) await sleepBriefly()
    await sleepBriefly()
    return await written()
  }
  return { api, lines, lease, writer, waitForWrites }
}

test('LastGoodConfigWriter writes only the latest changed configuration, and writes again after regaining leadership', async () => {
  const { writer, waitForWrites, lease } = createFixture()
  const [a, b] = [
    buildLastGoodConfig(buildPoolObject('a', ['10.0.0.0/24'])),
    buildLastGoodConfig(buildPoolObject('b', ['10.0.0.0/24'])),
  ]
  writer.save(a)
  assert.deepEqual(await waitForWrites(1), [runToCompletion(serializeLastGoodConfig(a))])
  writer.save(buildLastGoodConfig(buildPoolObject('a', ['10.0.0.0/24'])))
  assert.equal((await waitForWrites(1)).length, 1)
  for (const valid of [b, buildLastGoodConfig(), b]) writer.save(valid)
  assert.deepEqual((await waitForWrites(2)).slice(1), [runToCompletion(serializeLastGoodConfig(b))])
  writer.reset()
  lease.mayWrite = false
  writer.save(a)
  assert.equal((await waitForWrites(2)).length, 2)
  lease.mayWrite = true
  writer.save(b)
  assert.equal((await waitForWrites(3)).length, 3)
  await writer.close()
})

test('LastGoodConfigWriter flushes the latest configuration when closed during the write delay', async () => {
  const { writer, waitForWrites } = createFixture(systemClock)
  const [a, b] = [
    buildLastGoodConfig(buildPoolObject('a', ['10.0.0.0/24'])),
    buildLastGoodConfig(buildPoolObject('b', ['10.0.0.0/24'])),
  ]
  writer.save(a)
  assert.deepEqual(await waitForWrites(1), [runToCompletion(serializeLastGoodConfig(a))])
  writer.save(b)
  await writer.close()
  writer.reset()
  assert.deepEqual(await waitForWrites(2), [
    runToCompletion(serializeLastGoodConfig(a)),
    runToCompletion(serializeLastGoodConfig(b)),
  ])
})

test('LastGoodConfigWriter writes nothing if the stored configuration is identical', async () => {
  const { api, writer } = createFixture()
  const valid = buildLastGoodConfig(buildPoolObject('a', ['10.0.0.0/24']))
  const binaryData = {
    'configuration.json.gz': gzipSync(runToCompletion(serializeLastGoodConfig(valid))).toString('base64'),
  }
  api.responses.push({ binaryData })
  writer.save(valid)
  while (api.requests.length === 0) await sleepBriefly()
  await sleepBriefly()
  assert.deepEqual(
    api.requests.map(({ method }) => method),
    ['GET'],
  )
  await writer.close()
})

test('LastGoodConfigWriter logs a failed write once and retries it', async () => {
  const { api, writer, waitForWrites, lines } = createFixture()
  api.responses.push(createApiError('unavailable'), createApiError('unavailable'))
  writer.save(buildLastGoodConfig(buildPeerObject('p', { password: 'hush' })))
  api.responses.push({}, createApiError('unavailable'))
  const written = await waitForWrites(2)
  assert.deepEqual([written.length, lines.length], [2, 1])
  assert.ok(!JSON.stringify(written).includes('hush'))
  assert.equal(api.requests[0]?.path, `/api/v1/namespaces/${NAMESPACE}/configmaps/metallb-last-valid`)
  await writer.close()
})

const LOAD_CASES: Readonly<{ name: string; responses: ScriptedKubeApi['responses']; requests: number }>[] = [
  { name: 'the ConfigMap does not exist', responses: [createApiError('notFound')], requests: 1 },
  { name: 'reading the ConfigMap is forbidden', responses: [createApiError('forbidden')], requests: 1 },
  { name: 'the ConfigMap is corrupt', responses: [{ binaryData: { 'configuration.json.gz': 'eA==' } }], requests: 1 },
  {
    name: 'a retry after a transient error finds no ConfigMap',
    responses: [createApiError('unavailable'), createApiError('notFound')],
    requests: 2,
  },
]
for (const { name, responses, requests } of LOAD_CASES) {
  test(`loading the stored last known good configuration returns null if ${name}`, async () => {
    const { api, writer } = createFixture()
    api.responses.push(...responses)
    assert.equal(await writer.load(), null)
    assert.equal(api.requests.length, requests)
  })
}
