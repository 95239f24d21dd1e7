// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { sleep } from '../lib/clock.ts'
import { createLog } from '../lib/log.ts'
import { type KubeApi, KubeError, type KubeErrorDetails } from './api.ts'
import { SERVICES } from './api-resources.ts'
import type { ObservedInformer } from './informer-health.ts'
import { createInformerSet } from './informer-set.ts'
import { ResourceVersionTracker } from './resource-versions.ts'

const EMPTY_LIST = { apiVersion: 'v1', kind: 'ServiceList', metadata: { resourceVersion: '7' }, items: [] }

test('an informer replaces each silent watch within 75 s, without a relist, a warning or a lasting failure', async () => {
  const clock = new SimClock()
  const counts = { lists: 0, watches: 0 }
  const informers: ObservedInformer[] = []
  const api: KubeApi = {
    request: async () => EMPTY_LIST,
    async *stream(request) {
      if (!request.query?.['watch']) {
        counts.lists++
        yield Buffer.from(JSON.stringify(EMPTY_LIST))
        return
      }
      counts.watches++
      request.onOpen?.()
      await sleep(clock, request.timeoutMs ?? 0, request.signal)
      throw new KubeError({ code: 'timeout', status: 0, retryAfterMs: null }, 'no data received', request)
    },
    close: () => {},
    informers: { add: (informer) => informers.push(informer), delete: () => {}, onChange: () => {} },
  }

  const warnings: string[] = []
  const log = createLog('warn', (line) => warnings.push(line))
  const versions = new ResourceVersionTracker()
  const source = createInformerSet({ api, resources: [{ resource: SERVICES }], versions, log, clock, random: () => 0 })
  await source.start({ onEvents: () => {}, onProblems: () => {} })

  for (const watches of [2, 3, 4]) {
    await clock.advance(75_000)
    assert.deepEqual([counts, warnings, informers[0]?.health.failure], [{ lists: 1, watches }, [], null])
  }
  await source.stop()
})

/** Returns the log messages of an informer whose requests fail for a minute and then succeed. */
async function recordLogOfFailure(details: Pick<KubeErrorDetails, 'code' | 'status'>): Promise<readonly string[]> {
  const clock = new SimClock()
  let isFailing = true
  const api: KubeApi = {
    request: async () => EMPTY_LIST,
    async *stream(request) {
      if (isFailing) throw new KubeError({ ...details, retryAfterMs: null }, 'no', request)

      request.onOpen?.()
      if (request.query?.['watch']) await sleep(clock, request.timeoutMs ?? 0, request.signal)
      else yield Buffer.from(JSON.stringify(EMPTY_LIST))
    },
    close: () => {},
  }
  const messages: string[] = []
  const log = createLog('info', (line) => messages.push(JSON.parse(line).msg))
  const versions = new ResourceVersionTracker()
  const source = createInformerSet({
    api,
    resources: [{ resource: SERVICES }],
    versions,
    log,
    clock,
    random: () => 0.5,
  })

  const started = source.start({ onEvents: () => {}, onProblems: () => {} })
  await clock.advance(60_000)
  isFailing = false
  await clock.advance(60_000)
  await started
  await source.stop()

  return messages
}

test('an informer logs the start and the end of an outage of the API server', async () => {
  assert.deepEqual(await recordLogOfFailure({ code: 'unavailable', status: 0 }), [
    'the API server is unreachable; continuing with the cached objects',
    'the API server is reachable again',
  ])
})

test('an informer logs a missing RBAC permission', async () => {
  assert.partialDeepStrictEqual(await recordLogOfFailure({ code: 'forbidden', status: 403 }), [
    'cannot list services: the service account is missing an RBAC permission; check the ClusterRole and Role that it is bound to',
  ])
})
