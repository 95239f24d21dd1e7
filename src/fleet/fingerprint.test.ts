// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { differences, fingerprintsOf } from './fingerprint.ts'

const CRD = join(import.meta.dirname, '../../deploy/helm/metallb/files/crds/globalservices.fleet.metallb.io.yaml')
const [A, B] = [{ name: 'a' }, { name: 'b' }]
const SPEC = { clusters: [A, B], policy: 'failover', healthCheck: { tcp: {} } }
const WEIGHTED = { policy: 'weighted' }

function of(fields: object) {
  const metadata = { name: 'shop', namespace: 'default', labels: {}, annotations: {} }
  const spec = { ...SPEC, ...fields }
  return fingerprintsOf({ apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec })
}

/** Name, fields here, fields there, and what differs. */
const CASES: readonly (readonly [string, object, object, string])[] = [
  ['the same spec', {}, {}, ''],
  ['defaults that are written out', {}, { ttl: '10s', failback: 'immediate', healthCheck: { tcp: {}, fails: 3 } }, ''],
  ['the default weight', WEIGHTED, { ...WEIGHTED, clusters: [{ ...A, weight: 1 }, B] }, ''],
  ['other words for the same', { ttl: '1m', address: '2001:db8::1' }, { ttl: '60s', address: '2001:DB8:0::1' }, ''],
  ['fields of a newer release', {}, { colour: 'blue', healthCheck: { tcp: { colour: 'blue' } } }, ''],
  ['another order', {}, { clusters: [B, A] }, 'spec.clusters'],
  ['another weight', WEIGHTED, { ...WEIGHTED, clusters: [{ ...A, weight: 2 }, B] }, 'spec.clusters'],
  ['another address', { address: '192.0.2.1' }, { address: '192.0.2.2' }, 'spec.address'],
  ['another probe', {}, { healthCheck: { tcp: { port: 81 } } }, 'spec.healthCheck'],
  ['fields with a unit', {}, { ttl: '5s', failback: '5m' }, 'spec.ttl spec.failback'],
  ['an error there', {}, { policy: 'nearest' }, 'spec'],
  ['an error here', { policy: 'nearest' }, {}, 'spec'],
  ['the same error in both', { policy: 'nearest' }, { policy: 'nearest' }, ''],
  ['more than any valid spec has', {}, { colour: 'x'.repeat(50_000) }, 'spec'],
]
for (const [name, ours, theirs, expected] of CASES) {
  test(`${name}: ${expected || 'nothing'} differs`, () => {
    assert.equal(differences(of(ours), of(theirs)).join(' '), expected)
  })
}

test('the API server adds no defaults to a spec: releases that compare specs as they are written would see them differ', () => {
  assert.doesNotMatch(readFileSync(CRD, 'utf8'), /^\s*default:/m)
})
