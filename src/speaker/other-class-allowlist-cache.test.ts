// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { APPROVED_ADDRESSES_CONFIG_MAP } from '../model/pool/other-class-address-allowlist.ts'
import { OtherClassAddressAllowlistCache } from './other-class-allowlist-cache.ts'

test('the speaker treats only the listed Service and address as approved, and keeps the approvals when their ConfigMap is deleted', () => {
  const metadata = { name: APPROVED_ADDRESSES_CONFIG_MAP, namespace: 'metallb-system', labels: {}, annotations: {} }
  const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { addresses: 'a/gw fd00::1' } }
  const cache = new OtherClassAddressAllowlistCache()
  assert.equal(cache.isAllowed('a/gw', 'fd00::1'), false)
  assert.deepEqual(cache.apply({ type: 'applied', object }), ['fd00::1'])
  cache.apply({ type: 'deleted', object })
  assert.deepEqual([cache.isAllowed('a/gw', 'fd00::1'), cache.isAllowed('b/gw', 'fd00::1')], [true, false])
})
