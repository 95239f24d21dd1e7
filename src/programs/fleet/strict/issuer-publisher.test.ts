// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { KubeRequest } from '../../../kube/api.ts'
import { createLog } from '../../../lib/log.ts'
import type { ObjectEvent } from '../../../lib/object.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { ISSUER_CONFIG_MAP } from '../../daemon/permit-issuer.ts'
import { IssuerPublisher } from './issuer-publisher.ts'

const namespace = 'metallb-system'

function createEvent(issuer: string, type: ObjectEvent['type'] = 'applied'): ObjectEvent {
  const metadata = { name: ISSUER_CONFIG_MAP, namespace, labels: {}, annotations: {} }
  return { type, object: { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { issuer } } }
}

function open() {
  const clock = new SimClock()
  const scene = { leads: true, written: [] as string[] }
  const request = ({ body }: KubeRequest) => Promise.resolve(scene.written.push(textAt(body, 'data', 'issuer')))
  const options = { api: { request }, namespace, clock, log: createLog('none') }
  return { clock, scene, publisher: new IssuerPublisher({ ...options, issuer: 'ours', leads: () => scene.leads }) }
}

test('PermitIssuerPublisher writes after the initial list, and retries until the watch confirms the write', async () => {
  const { clock, scene, publisher } = open()
  publisher.reconcile()
  assert.equal(scene.written.length, 0)
  publisher.apply([])
  await clock.advance(1500)
  publisher.apply([createEvent('ours')])
  await clock.advance(5000)
  assert.deepEqual([scene.written, publisher.isPublished], [['ours', 'ours'], true])
})

test('PermitIssuerPublisher repairs an overwritten or deleted ConfigMap, but only as the leader', () => {
  for (const event of [createEvent('former'), createEvent('ours', 'deleted')]) {
    const { scene, publisher } = open()
    scene.leads = false
    publisher.apply([createEvent('ours')])
    assert.equal(publisher.isPublished, true)
    publisher.apply([event])
    assert.deepEqual([scene.written, publisher.isPublished], [[], false])
    scene.leads = true
    publisher.reconcile()
    assert.deepEqual(scene.written, ['ours'])
    publisher.close()
  }
})
