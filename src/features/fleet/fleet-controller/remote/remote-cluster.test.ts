// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { trimRemoteObject } from './remote-cluster.ts'

test('the fleet controller trims an arbitrarily large object from a remote cluster to a bounded size', () => {
  const long = 'x'.repeat(2 ** 20)
  const metadata = { name: 'one', namespace: 'metallb-system', labels: {}, annotations: {} }
  const large = { labels: { long }, annotations: { long }, uid: long }
  const spec = { addresses: [long, '10.0.0.0/24', [long]], long }
  const status = { cluster: 'b', long, message: long, members: [{ cluster: 'c', health: 'Up', message: long }] }
  for (const kind of ['IPAddressPool', 'GlobalService']) {
    const trimmed = trimRemoteObject({ apiVersion: 'v1', kind, metadata: { ...metadata, ...large }, spec, status })
    const size = JSON.stringify(trimmed, (_, value: unknown) => (value instanceof Map ? [...value] : value)).length
    assert.ok(size < 1000, `${kind}: ${size} characters`)
  }
  assert.equal(
    trimRemoteObject({ apiVersion: 'v1', kind: 'IPAddressPool', metadata: { ...metadata, name: long } }),
    null,
  )
})

test("the fleet controller keeps at most 200 address ranges of a remote cluster's pool", () => {
  const metadata = { name: 'one', namespace: 'metallb-system', labels: {}, annotations: {} }
  const addresses = Array.from({ length: 5000 }, (_, index) => `10.0.${index >> 8}.${index & 255}/32`)
  const trimmed = trimRemoteObject({
    apiVersion: 'metallb.io/v1beta1',
    kind: 'IPAddressPool',
    metadata,
    spec: { addresses },
  })
  assert.deepEqual(trimmed?.spec, { addresses: addresses.slice(0, 200) })
})
