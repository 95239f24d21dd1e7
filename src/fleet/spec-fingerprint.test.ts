// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { computeSpecFingerprints, diffSpecFingerprints } from './spec-fingerprint.ts'

const CRD = join(import.meta.dirname, '../../deploy/helm/metallb/files/crds/globalservices.fleet.metallb.io.yaml')
const [A, B] = [{ name: 'a' }, { name: 'b' }]
const SPEC = { clusters: [A, B], policy: 'failover', healthCheck: { tcp: {} } }
const WEIGHTED = { policy: 'weighted' }

function fingerprintSpec(fields: object) {
  const metadata = { name: 'shop', namespace: 'default', labels: {}, annotations: {} }
  const spec = { ...SPEC, ...fields }
  return computeSpecFingerprints({ apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec })
}

/** Each case has a name, the local spec fields, the remote spec fields, and the paths that are expected to differ. */
const CASES: readonly (readonly [string, object, object, string])[] = [
  ['identical specs', {}, {}, ''],
  [
    'explicit default values',
    {},
    { ttl: '10s', failback: 'immediate', healthCheck: { tcp: {}, failureThreshold: 3 } },
    '',
  ],
  ['an explicit default weight', WEIGHTED, { ...WEIGHTED, clusters: [{ ...A, weight: 1 }, B] }, ''],
  [
    'different spellings of the same values',
    { ttl: '1m', address: '2001:db8::1' },
    { ttl: '60s', address: '2001:DB8:0::1' },
    '',
  ],
  ['unknown fields of a newer release', {}, { colour: 'blue', healthCheck: { tcp: { colour: 'blue' } } }, ''],
  ['a different cluster order', {}, { clusters: [B, A] }, 'spec.clusters'],
  ['a different weight', WEIGHTED, { ...WEIGHTED, clusters: [{ ...A, weight: 2 }, B] }, 'spec.clusters'],
  ['a different address', { address: '192.0.2.1' }, { address: '192.0.2.2' }, 'spec.address'],
  ['a different health check', {}, { healthCheck: { tcp: { port: 81 } } }, 'spec.healthCheck'],
  ['different duration fields', {}, { ttl: '5s', failback: '5m' }, 'spec.ttl spec.failback'],
  ['an invalid remote spec', {}, { policy: 'nearest' }, 'spec'],
  ['an invalid local spec', { policy: 'nearest' }, {}, 'spec'],
  ['two identical invalid specs', { policy: 'nearest' }, { policy: 'nearest' }, ''],
  ['an oversized remote spec', {}, { colour: 'x'.repeat(50_000) }, 'spec'],
]
for (const [name, local, remote, expected] of CASES) {
  test(`diffSpecFingerprints reports ${expected || 'nothing'} for ${name}`, () => {
    assert.equal(diffSpecFingerprints(fingerprintSpec(local), fingerprintSpec(remote)).join(' '), expected)
  })
}

test('the GlobalService CRD declares no defaults, which releases that compare raw specs would report as a mismatch', () => {
  assert.doesNotMatch(readFileSync(CRD, 'utf8'), /^\s*default:/m)
})
