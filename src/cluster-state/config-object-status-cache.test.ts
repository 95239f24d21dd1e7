// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMESPACE } from '../../test/framework/builders/model/kube-objects.ts'
import type { ObjectWatchEvent } from '../lib/kube-object.ts'
import { ConfigObjectStatusCache } from './config-object-status-cache.ts'

const NAME = 'controller'
const STATUS = { field: 'value' }

function buildAppliedEvent(kind: string, uid: string, status?: object): ObjectWatchEvent {
  const metadata = { name: NAME, namespace: NAMESPACE, uid, labels: {}, annotations: {} }
  return { type: 'applied', object: { apiVersion: 'metallb.io/v1beta1', kind, metadata, ...(status && { status }) } }
}

// No deletion arrives if the object is recreated between two lists, or before the ConfigDeletionGuard has checked it.
for (const kind of ['IPAddressPool', 'BGPPeer', 'ConfigurationState']) {
  test(`ConfigObjectStatusCache forgets the stored status of a recreated ${kind} without a deletion event`, () => {
    const cache = new ConfigObjectStatusCache(NAMESPACE)
    cache.onEvent(buildAppliedEvent(kind, 'old', STATUS))
    assert.deepEqual(cache.get(kind, NAME), STATUS)

    cache.onEvent(buildAppliedEvent(kind, 'new'))

    assert.equal(cache.get(kind, NAME), undefined)
  })

  test(`ConfigObjectStatusCache forgets the pending status of a recreated ${kind} without a deletion event`, () => {
    const cache = new ConfigObjectStatusCache(NAMESPACE)
    cache.onEvent(buildAppliedEvent(kind, 'old'))
    cache.set(kind, NAME, STATUS)

    cache.onEvent(buildAppliedEvent(kind, 'new'))

    assert.equal(cache.get(kind, NAME), undefined)
  })
}
