// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import { PERMIT_ISSUER_CONFIG_MAP } from '../../../../daemon/permit-issuer-configmap.ts'
import type { KubeRequest } from '../../../../kube/api.ts'
import type { ObjectWatchEvent } from '../../../../lib/kube-object.ts'
import { createLog } from '../../../../lib/log.ts'
import { getNestedString } from '../../../../lib/unstructured.ts'
import { PermitIssuerPublisher } from './permit-issuer-publisher.ts'

const namespace = 'metallb-system'

function createEvent(issuer: string, type: ObjectWatchEvent['type'] = 'applied'): ObjectWatchEvent {
  const metadata = { name: PERMIT_ISSUER_CONFIG_MAP, namespace, labels: {}, annotations: {} }
  return { type, object: { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { issuer } } }
}

function createFixture() {
  const clock = new SimClock()
  const state = { isLeader: true, written: [] as string[] }
  const request = ({ body }: KubeRequest) =>
    Promise.resolve(state.written.push(getNestedString(body, 'data', 'issuer')))
  const options = { api: { request }, namespace, clock, log: createLog('none') }
  return {
    clock,
    state,
    publisher: new PermitIssuerPublisher({ ...options, issuer: 'ours', isLeader: () => state.isLeader }),
  }
}

test('the fleet controller writes the permit issuer ConfigMap after the initial list, and retries until the watch confirms the write', async () => {
  const { clock, state, publisher } = createFixture()
  publisher.reconcile()
  assert.equal(state.written.length, 0)
  publisher.apply([])
  await clock.advance(1500)
  publisher.apply([createEvent('ours')])
  await clock.advance(5000)
  assert.deepEqual([state.written, publisher.isPublished], [['ours', 'ours'], true])
})

test('the fleet controller repairs an overwritten or deleted ConfigMap that names the permit issuer, but only as the leader', () => {
  for (const event of [createEvent('former'), createEvent('ours', 'deleted')]) {
    const { state, publisher } = createFixture()
    state.isLeader = false
    publisher.apply([createEvent('ours')])
    assert.equal(publisher.isPublished, true)
    publisher.apply([event])
    assert.deepEqual([state.written, publisher.isPublished], [[], false])
    state.isLeader = true
    publisher.reconcile()
    assert.deepEqual(state.written, ['ours'])
    publisher.close()
  }
})
