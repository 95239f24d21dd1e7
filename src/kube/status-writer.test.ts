// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createApiError, ScriptedKubeApi } from '../../test/framework/fake/scripted-api.ts'
import type { StatusWrite } from '../lib/kube-object.ts'
import { asRecord, getNestedField, getNestedList } from '../lib/unstructured.ts'
import { KubeError } from './api.ts'
import { createStatusWriter } from './status-writer.ts'

function createFixture(responses: readonly (object | ReturnType<typeof createApiError>)[] = []) {
  const api = new ScriptedKubeApi()
  api.responses.push(...responses)
  const waits: number[] = []
  const wrote: string[] = []
  let nowMs = 0
  const state = { mayWrite: true }
  const clock = {
    monotonicMs: () => nowMs,
    wallMs: () => 0,
    after: (delayMs: number, fire: () => void) => {
      waits.push(delayMs)
      nowMs += delayMs
      setImmediate(fire)
      return { cancel: () => {} }
    },
  }
  const owner = { apiVersion: 'v1', kind: 'Pod', name: 'pod', uid: 'u' }
  const writer = createStatusWriter({
    api,
    versions: { recordWrite: (key, version) => wrote.push(`${key} ${version}`) },
    mayWrite: () => state.mayWrite,
    clock,
    component: 'controller',
    getOwner: () => owner,
  })
  return { api, writer, waits, wrote, state }
}

const web: StatusWrite = {
  object: { kind: 'Service', namespace: 'default', name: 'web' },
  status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] }, conditions: [{ type: 'x' }] },
  annotations: { 'metallb.io/ip-allocated-from-pool': 'a' },
  resourceVersion: '7',
}
const state: StatusWrite = {
  object: { kind: 'ConfigurationState', namespace: 'metallb-system', name: 'controller' },
  status: { result: 'Valid' },
  annotations: {},
}
const EVENT = { object: web.object, type: 'Normal', reason: 'IPAllocated', message: 'Assigned IP', uid: 'u' } as const

test('KubeStatusWriter leaves the status untouched when writing only annotations', async () => {
  const { api, writer } = createFixture([{}])
  const annotations = { 'fleet.metallb.io/rank': null }
  await writer.writeStatus({ object: web.object, status: {}, annotations })
  assert.deepEqual(api.requests[0]?.body, { metadata: { annotations } })
})

test("KubeStatusWriter writes a Service's resourceVersion, annotation and status in one merge patch", async () => {
  const { api, writer, wrote } = createFixture([{ metadata: { resourceVersion: '8' } }])
  assert.deepEqual(await writer.writeStatus(web), { type: 'written', resourceVersion: '8' })
  assert.deepEqual(wrote, ['Service/default/web 8'])
  assert.deepEqual(api.requests, [
    {
      method: 'PATCH',
      path: '/api/v1/namespaces/default/services/web/status',
      contentType: 'application/merge-patch+json',
      body: { metadata: { resourceVersion: '7', annotations: web.annotations }, status: web.status },
    },
  ])
})

test('KubeStatusWriter sets ingress and conditions to null when clearing a Service status', async () => {
  const { api, writer } = createFixture()
  await writer.writeStatus({ ...web, status: { loadBalancer: {}, conditions: [] } })
  assert.deepEqual(Reflect.get(Object(api.requests[0]?.body), 'status'), {
    loadBalancer: { ingress: null },
    conditions: null,
  })
})

const OUTCOME_CASES = [
  { code: 'notFound', type: 'gone' },
  { code: 'conflict', type: 'outdated' },
] as const
for (const { code, type } of OUTCOME_CASES) {
  test(`KubeStatusWriter maps the API error ${code} of a status write to the outcome ${type}`, async () => {
    const { writer } = createFixture([createApiError(code)])
    assert.deepEqual(await writer.writeStatus(web), { type })
  })
}

test('KubeStatusWriter rethrows other API errors for the caller to retry', async () => {
  const { writer } = createFixture([createApiError('unavailable')])
  await assert.rejects(writer.writeStatus(web), { kind: { code: 'unavailable', status: 503, retryAfterMs: null } })
})

test('KubeStatusWriter sends no status writes while this replica does not hold the leader Lease', async () => {
  const { api, writer, state: leadership } = createFixture()
  leadership.mayWrite = false
  await assert.rejects(writer.writeStatus(web), { kind: { code: 'notLeading' } })
  await assert.rejects(writer.writeEvent(EVENT), { kind: { code: 'notLeading' } })
  assert.deepEqual(api.requests, [])
})

test('KubeStatusWriter delays all writes of a kind after Retry-After and checks the Lease after the delay', async () => {
  const { api, writer, waits, state: leadership } = createFixture([createApiError('throttled', 3000)])
  await assert.rejects(writer.writeStatus(web))
  await writer.writeEvent(EVENT)
  assert.deepEqual(waits, [], 'Events are a different kind and are not delayed')
  const late = writer.writeStatus(web)
  leadership.mayWrite = false
  await assert.rejects(late, { kind: { code: 'notLeading' } })
  assert.deepEqual([waits, api.requests.length], [[3000], 2])
})

test('KubeStatusWriter creates a missing ConfigurationState with labels and owner before applying its status', async () => {
  const { api, writer } = createFixture([createApiError('notFound'), {}, { metadata: { resourceVersion: '3' } }])
  assert.deepEqual(await writer.writeStatus(state), { type: 'written', resourceVersion: '3' })
  assert.deepEqual(
    api.requests.map(({ method, query }) => [method, query?.['fieldManager']]),
    [
      ['PATCH', 'poolReconciler'],
      ['POST', undefined],
      ['PATCH', 'poolReconciler'],
    ],
  )
  assert.deepEqual(Reflect.get(Object(api.requests[1]?.body), 'metadata'), {
    name: 'controller',
    namespace: 'metallb-system',
    labels: { 'metallb.io/component-type': 'controller' },
    ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name: 'pod', uid: 'u' }],
  })
})

test('a ConfigurationState whose CRD lacks a field is written without the metallb-ts fields and marked as outdated', async () => {
  const unknownField = new KubeError(createApiError('invalid').kind, '.status.drain: field not declared in schema')
  const { api, writer } = createFixture([unknownField, {}])
  const condition = { type: 'configReconcilerValid', lastTransitionTime: '2026-01-31T12:00:00Z' }
  await writer.writeStatus({
    ...state,
    status: { result: 'Valid', errorSummary: '', conditions: [condition], drain: {} },
  })
  const status = asRecord(getNestedField(api.requests.at(-1)?.body, 'status'))
  assert.deepEqual(Object.keys(status), ['result', 'errorSummary', 'conditions'])
  assert.deepEqual(
    getNestedList(status, 'conditions').map((one) => [
      getNestedField(one, 'type'),
      getNestedField(one, 'lastTransitionTime'),
    ]),
    [condition.type, 'metallb.io/CRDOutdated'].map((type) => [type, condition.lastTransitionTime]),
  )
})
